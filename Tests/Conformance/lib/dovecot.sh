# shellcheck shell=bash disable=SC2154  # common.sh sets what is not set here
# Dovecots that serve the same maildirs, and imaptest as their client. HAProxy gives each connection to the next Dovecot.

imap_port=
dovecots=()

# start_dovecots DIR...: one for each directory. The user nobody must own them.
start_dovecots() {
  local dir name servers=()
  need_packages dovecot-imapd haproxy
  for dir in "$@"; do
    name=dovecot.${#dovecots[@]}
    dovecots+=("$name")
    pick_port
    servers+=("  server $name 127.0.0.1:$port")
    cat >"$work/$name.conf" <<END
base_dir = $work/$name
state_dir = $work/$name
log_path = /dev/stderr
protocols = imap
listen = 127.0.0.1
ssl = no
disable_plaintext_auth = no
mail_max_userip_connections = 0
# Names of messages and locks have the name of the host.
import_environment = \$import_environment DOVECOT_HOSTNAME=host${#dovecots[@]} DOVECOT_HOSTDOMAIN=host${#dovecots[@]}
mail_location = maildir:~/Maildir
mmap_disable = yes
mail_fsync = always
passdb {
  driver = static
  args = password=secret
}
userdb {
  driver = static
  args = uid=nobody gid=nogroup home=$dir/%u
}
service imap-login {
  inet_listener imap {
    port = $port
  }
}
END
    spawn "$name" dovecot -F -c "$work/$name.conf"
    wait_until 30 "$name to start" grep -q 'starting up' "${log_of[$name]}"
  done
  pick_port
  imap_port=$port
  printf '%s\n' 'listen imap' "  bind 127.0.0.1:$imap_port" '  balance roundrobin' '  timeout connect 10s' '  timeout client 1h' \
    '  timeout server 1h' "${servers[@]}" >"$work/haproxy.cfg"
  spawn haproxy haproxy -db -f "$work/haproxy.cfg"
  wait_until 30 "HAProxy to listen" bash -c ": </dev/tcp/127.0.0.1/$imap_port"
}

stop_dovecots() {
  local name
  slay haproxy
  for name in "${dovecots[@]}"; do halt "$name" 60; done
}

# spawn_imaptest PROGRAM SECONDS: eight clients share two mailboxes, and compare what they learn of each message.
# Its checkpoints are not used: they also fail on a local disk.
spawn_imaptest() {
  local n
  for ((n = 1; n <= 50; n++)); do
    printf 'From anna@example.org Mon Jan  1 00:00:00 2024\nFrom: anna@example.org\nSubject: %s\nMessage-ID: <%s@example.org>\n\n' $n $n
    seq $((n * n * 4))
    echo
  done >"$work/mbox"
  LD_LIBRARY_PATH=/usr/lib/dovecot spawn imaptest timeout --foreground $(($2 + 300)) stdbuf -oL "$1" host=127.0.0.1 "port=$imap_port" \
    user=user%d users=1-2 pass=secret "mbox=$work/mbox" clients=8 logout=0 seed=1 "secs=$2,120"
}

# check_mail DIR: neither imaptest nor Dovecot has logged an error, and each stored message is complete.
check_mail() {
  local file n messages=0
  grep -q '^Totals:' "${log_of[imaptest]}" || fail "imaptest did not end"
  if grep -E '(Error|Fatal|Panic):' "${log_of[imaptest]}" "$work"/log/dovecot.*.log >"$work/log/mail-errors.txt"; then
    fail "$(wc -l <"$work/log/mail-errors.txt") errors, first $(head -n 1 "$work/log/mail-errors.txt")"
  fi
  for file in "$1"/*/Maildir/{cur,new}/*; do
    [[ -e $file ]] || continue
    n=$(sed -n 's/^Subject: //p' "$file")
    sed '1,/^$/d; /^$/d' "$file" | cmp -s - <(seq $((n * n * 4))) || fail "$file is damaged"
    messages=$((messages + 1))
  done
  ((messages)) || fail "no message is stored"
  say "$1: $messages messages are complete"
}
