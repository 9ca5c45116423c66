#!/usr/bin/env bash
# Backups and objects over S3: boto3 and restic use the gateway of `nacre up`, over HTTPS too. After kill -9 every acknowledged object reads back, also
# through another gateway. Bad requests get S3's words.
# shellcheck source=tools/lib/section.sh
source "$(dirname "${BASH_SOURCE[0]}")/../lib/section.sh"
start_work s3
cd "$work"
define_cluster "$work/cluster"
pick_port
endpoint=http://127.0.0.1:$port
python=python3
"$python" -c 'import boto3' 2>/dev/null || python=/usr/bin/python3

start_up() {
  spawn up "$NACRE" up "${small_journal[@]}" --data "$cluster" --mon-listen "$mon_addr" --nbd-listen "$nbd_addr" --s3-listen "${endpoint#*//}" \
    --metrics-listen none "$@"
  await_ready up 60
}
s3() { bounded 120 "$python" "$top/tools/lib/s3_client.py" "$@"; }

start_up --osds 3
key=$(n s3 user create backup --format json)
AWS_ACCESS_KEY_ID=$(jq -er .access_key <<<"$key")
AWS_SECRET_ACCESS_KEY=$(jq -er .secret_key <<<"$key")
export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_ENDPOINT_URL=$endpoint
unset AWS_CA_BUNDLE
! n s3 user create backup >log/twice.txt 2>&1 || fail "a user is made twice"
s3 features

# A backup comes back as it was.
mkdir tree
cp -r "$top/tools" "$top/docs" tree/
head -c 20M /dev/urandom >tree/large
export RESTIC_PASSWORD=secret RESTIC_REPOSITORY=s3:$endpoint/backups/restic
restic() { bounded 120 /usr/bin/restic --no-cache "$@" >>log/restic.txt 2>&1 || fail "restic $1: $(tail -n 2 log/restic.txt)"; }
restic init
restic backup tree
rm -r tree/docs
restic backup tree
restic forget --keep-last 1 --prune
n s3 sweep --include-all >log/sweep.txt
restic check --read-data
restic restore latest --target restored
diff -r tree restored/tree || fail "the backup is not what was backed up"

# Everything is killed while objects are written.
spawn writer "$python" "$top/tools/lib/s3_client.py" write acknowledged
some_are_written() { (($(wc -l <acknowledged) >= 100)); }
wait_until 60 "a hundred objects" some_are_written
slay up
slay writer
start_up
s3 verify acknowledged

# Another gateway shows the same, over HTTPS.
openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=127.0.0.1 -addext subjectAltName=IP:127.0.0.1 -keyout server-key.pem \
  -out server-cert.pem 2>log/openssl.txt
pick_port
spawn gateway "$NACRE" s3 serve --mon "$mon_addr" --listen "127.0.0.1:$port" --tls-certificates "$work" --domain s3.test
await_ready gateway
AWS_ENDPOINT_URL=https://127.0.0.1:$port AWS_CA_BUNDLE=$work/server-cert.pem s3 verify acknowledged

answer() { curl --silent --max-time 10 --output answer.xml --write-out '%{http_code}' "$@" || true; }
[[ $(answer "$endpoint/objects/x") == 403 ]] || fail "somebody without a key is let in"
grep -q '<Code>AccessDenied</Code>' answer.xml || fail "without a key: $(<answer.xml)"
[[ $(answer --form key=x --form file=text "$endpoint/objects") == 501 ]] || fail "an HTML form: $(<answer.xml)"
[[ $(answer -H "x-long: $(head -c 40000 /dev/zero | tr '\0' x)" "$endpoint/") == 400 ]] || fail "a header of 40,000 bytes is taken"
[[ $(answer --user "$AWS_ACCESS_KEY_ID:wrong" --aws-sigv4 aws:amz:us-east-1:s3 -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$endpoint/") == 403 ]] ||
  fail "a wrong secret is taken"
[[ $(answer --user "$AWS_ACCESS_KEY_ID:$AWS_SECRET_ACCESS_KEY" --aws-sigv4 aws:amz:us-east-1:s3 \
  -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$endpoint/?max-buckets=-1") == 400 ]] || fail "-1 buckets are listed: $(<answer.xml)"
grep -q '<Code>InvalidArgument</Code>' answer.xml || fail "-1 buckets: $(<answer.xml)"
halt gateway
halt up
