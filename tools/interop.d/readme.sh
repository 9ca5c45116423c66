#!/usr/bin/env bash
# Every command of the README and of docs/commands.md does what it should, page by page in its order. What cannot be run here is run by
# another test. The tables of all commands are up to date.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work readme
cd "$work" # where the commands leave their files

"$NACRE" --experimental-dump-help | python3 "$top/tools/lib/commands_page.py" --check "$top/docs/commands.md"

# What the pages leave to their reader, in capitals.
declare -A choice=([FILE]=$work/file [OBJECT]=greeting [BACKUP]=$work/backup)
echo hello >"$work/file"

# Lines that cannot be run here, and the test that does what they do.
declare -A elsewhere=(['sudo nacre rbd device map vm1']=tools/guest.d/restarts.sh)

# run_page PAGE: the lines of its code blocks that have commands of nacre, without their comments, on a new cluster.
run_page() {
  local page=$1 line test command name i
  local -a words
  awk '/^```/ { if (block ~ /\n(sudo )?nacre /) printf "%s", block; inside = !inside; block = "\n"; next }
    inside { sub(/ +#.*/, ""); block = block $0 "\n" }' "$top/$page" | grep . >"$work/commands" || fail "$page has no command"
  define_cluster "$work/${page//\//-}"
  export NACRE_MON=$mon_addr
  spawn up "$NACRE" up "${small_journal[@]}" --data "$cluster" --mon-listen "$mon_addr" --nbd-listen "$nbd_addr"
  await_ready up 60
  while read -r -a words <&3; do
    line=${words[*]}
    if [[ ${words[0]} != nacre ]]; then
      test=${elsewhere[$line]:-}
      [[ -n $test ]] || fail "'$line' in $page is run by no test: name one in ${BASH_SOURCE[0]}"
      # On another image.
      command=${line#sudo } command=${command% *}
      grep -qF "$command" "$top/$test" || fail "$test does not run '$command'"
      continue
    fi
    for i in "${!words[@]}"; do
      [[ ${words[i]} =~ [A-Z]{2,} ]] || continue
      name=${BASH_REMATCH[0]}
      [[ -n ${choice[$name]:-} ]] || fail "'$line' in $page: say in ${BASH_SOURCE[0]} what $name is"
      words[i]=${words[i]/$name/${choice[$name]}}
    done
    bounded 60 "$NACRE" "${words[@]:1}" >"$work/log/command.log" 2>&1 || fail "'$line' in $page: exit status $?"
  done 3<"$work/commands"
  halt up
}

run_page README.md
run_page docs/commands.md
