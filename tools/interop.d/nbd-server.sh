#!/usr/bin/env bash
# The NBD server alone, over a disk in memory: started by its clients, with data that is verified, and with 10,000 connections.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work nbd-server
cd "$work"

# libnbd opens the socket, starts the server for it, and ends it. nbdcopy opens several connections to it.
server=("$NACRE" nbd --memory)
bounded 20 nbdinfo --size -- [ "${server[@]}" 123456789 ] | grep -x 123456789 >size || fail "nbdinfo starts a server of its own"
head -c 40000001 /dev/urandom >from
bounded 60 /usr/bin/python3 - "$NACRE" from to <<'PYTHON'
import nbd, sys, subprocess
nacre, source, target = sys.argv[1:]
h = nbd.NBD()
h.connect_systemd_socket_activation([nacre, "nbd", "--memory", "40000001"])
uri = h.get_uri()
subprocess.run(["nbdcopy", source, uri], check=True)
subprocess.run(["nbdcopy", uri, target], check=True)
assert h.can_multi_conn()
h.shutdown()
PYTHON
cmp from to

socket=$work/nbd.sock
spawn nbd "${server[@]}" 64M --listen none --socket "$socket"
await_ready nbd
uri="nbd+unix:///any/name?socket=$socket"
bounded 60 fio --name=verify --ioengine=nbd --uri="$uri" --rw=randrw --bssplit=512/20:4k/40:64k/30:1m/10 --iodepth=32 \
  --size=64m --verify=crc32c --verify_fatal=1 --verify_state_save=0 >log/fio.txt

# Idle connections cost little, and others are served beside them.
bounded 120 /usr/bin/python3 - "$socket" 10000 <<'PYTHON'
import resource, socket, struct, sys
path, count = sys.argv[1], int(sys.argv[2])
hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
clients = []
for number in range(count):
    client = socket.socket(socket.AF_UNIX)
    client.connect(path)
    client.sendall(struct.pack(">I", 3) + b"IHAVEOPT" + struct.pack(">II", 1, 0))
    clients.append(client)
for client in clients:
    assert len(client.recv(28, socket.MSG_WAITALL)) == 28
for client in clients:
    client.sendall(struct.pack(">IHHQQI", 0x25609513, 0, 0, 7, 4096, 512))
for client in clients:
    assert len(client.recv(528, socket.MSG_WAITALL)) == 528
with open("/proc/%s/status" % open("pid/nbd").read().strip()) as status:
    memory = next(int(line.split()[1]) // 1024 for line in status if line.startswith("VmRSS"))
print("%d connections: %d MiB" % (count, memory))
# The disk itself has 64 MiB.
assert memory - 64 <= 500, memory
PYTHON

# refused STATUS TEXT OPTION...: the server ends at once, with one line that has the text.
refused() {
  local want=$1 text=$2 status=0
  shift 2
  bounded 20 "$NACRE" nbd --listen none --socket "$work/other.sock" "$@" >out 2>err || status=$?
  [[ $status == "$want" && $(wc -l <err) == 1 && $(<err) == *"$text"* ]] || fail "$*: $status: $(<err)"
}
refused 22 '--memory serves no images' --memory 1M --export a=b
refused 22 "'much' is not a size" --memory much
refused 12 'no disk of' --memory 4E
refused 22 'none/server-cert.pem' --memory 1M --tls-certificates none
refused 22 'TLS needs' --memory 1M --tls require
refused 22 '--allow needs' --memory 1M --allow alice=a
halt nbd

# TLS with certificates, which both sides show, and by whom what may be opened.
mkdir pki
openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=authority -keyout pki/ca-key.pem -out pki/ca-cert.pem 2>log/openssl.txt
sign() { # NAME COMMON-NAME
  openssl req -newkey rsa:2048 -nodes -subj "/CN=$2" -keyout "pki/$1-key.pem" -out "pki/$1.csr" 2>>log/openssl.txt
  openssl x509 -req -in "pki/$1.csr" -CA pki/ca-cert.pem -CAkey pki/ca-key.pem -CAcreateserial -days 2 -out "pki/$1-cert.pem" \
    -extfile <(printf 'subjectAltName=DNS:localhost,IP:127.0.0.1\nextendedKeyUsage=%sAuth' "$1") 2>>log/openssl.txt
}
sign server localhost
sign client alice
pick_port
spawn nbd "${server[@]}" 64M --listen "127.0.0.1:$port" --tls-certificates pki --tls-verify-peer --allow alice=disk
await_ready nbd
grep -q "^ready nbd nbds://127.0.0.1:$port/" "${log_of[nbd]}" || fail "$(grep ^ready "${log_of[nbd]}")"
uri="nbds://127.0.0.1:$port/disk?tls-certificates=$work/pki"
bounded 60 nbdcopy from "$uri"
bounded 60 nbdcopy "$uri" to
cmp -n "$(stat -c %s from)" from to
# shellcheck disable=SC2054  # commas that belong to QEMU
qemu=(--object tls-creds-x509,id=tls,endpoint=client,dir="$work/pki" --image-opts
  "driver=nbd,host=127.0.0.1,port=$port,export=disk,tls-creds=tls")
bounded 60 qemu-io "${qemu[@]}" -c 'write -P 7 1M 3M' -c 'read -P 7 1M 3M' -c 'write -z 2M 1M' -c 'read -P 0 2M 1M' >log/qemu.txt
! grep -i -e failed -e error log/qemu.txt || fail "QEMU over TLS"
! bounded 20 nbdinfo "nbds://127.0.0.1:$port/other?tls-certificates=$work/pki" >out 2>err || fail "alice opens what she may not"
! bounded 20 nbdinfo "nbd://127.0.0.1:$port/disk" >out 2>err || fail "a client without TLS is served"
mkdir stranger && cp pki/ca-cert.pem stranger
! bounded 20 nbdinfo "nbds://127.0.0.1:$port/disk?tls-certificates=$work/stranger" >out 2>err || fail "a client without a certificate"

# The server reads its files again when it gets SIGHUP.
read_again() { kill -HUP "${pid_of[nbd]}"; }
says() { grep -q "$1" "${log_of[nbd]}"; }
is_served() { bounded 20 nbdinfo --size "$uri" >out 2>err; }
is_refused() { ! is_served; }
printf '[ca]\ndefault_ca = us\n[us]\ndatabase = pki/index.txt\ndefault_md = sha256\n' >ca.conf
touch pki/index.txt
ca() { openssl ca -config ca.conf -cert pki/ca-cert.pem -keyfile pki/ca-key.pem "$@" 2>>log/openssl.txt; }
ca -gencrl -crldays 2 -out pki/ca-crl.pem
read_again
wait_until 10 "the server to read its files" says 'new connections have the certificates'
is_served || fail "a client that no list names is not served: $(<err)"
ca -revoke pki/client-cert.pem
ca -gencrl -crldays 2 -out pki/ca-crl.pem
read_again
wait_until 10 "a client with a revoked certificate to be refused" is_refused
wait_until 10 "the log to say why" says 'turned away .*certificate revoked'
echo nonsense >pki/ca-crl.pem
read_again
wait_until 10 "the server to name the damaged list" says 'stay as they were: cannot use pki/ca-crl.pem'
is_refused || fail "a damaged list lets in who was revoked"
halt nbd
refused 22 'cannot use pki/ca-crl.pem' --memory 1M --tls-certificates pki --tls-verify-peer
rm pki/ca-crl.pem

# The same with keys.
psktool -u alice -p keys.psk >log/psktool.txt 2>&1
spawn nbd "${server[@]}" 64M --listen none --socket "$socket" --tls-psk keys.psk
await_ready nbd
uri="nbds+unix://alice@/?socket=$socket&tls-psk-file=$work/keys.psk"
bounded 60 nbdcopy from "$uri"
bounded 60 nbdcopy "$uri" to
cmp -n "$(stat -c %s from)" from to
bounded 60 qemu-io --object tls-creds-psk,id=tls,endpoint=client,dir="$work",username=alice \
  --image-opts "driver=nbd,server.type=unix,server.path=$socket,tls-creds=tls" -c 'write -P 7 1M 3M' -c 'read -P 7 1M 3M' >log/qemu.txt
! grep -i -e failed -e error log/qemu.txt || fail "QEMU over TLS with a key"
halt nbd
