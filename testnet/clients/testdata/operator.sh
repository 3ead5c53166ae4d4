# The calls of an operator who has never heard of pinfold. The test runs this script before and after
# the move. REST and PINSVC are ports, and OLD is the CID of the pin with the name "all".
set -eux
api=http://127.0.0.1:$REST
svc=http://127.0.0.1:$PINSVC

# soon repeats a command, because ipfs-cluster applies changes in batches.
soon() {
	for _ in $(seq 300); do
		if eval "$1"; then return; fi
		sleep 0.1
	done
	false
}

curl -fsS $api/id | grep -q '"peername"'
test "$(curl -fsS $api/peers | grep -c '"peername"')" = 3
curl -fsS $api/allocations | grep -q "$OLD"
curl -fsS $api/pins/$OLD | grep -q '"status":"pinned"'
curl -fsS -X POST $api/pins/$OLD/recover | grep -q "$OLD"
soon 'curl -fsS $api/health/alerts | tee /dev/stderr | grep -qxE "\[\]|null"'

echo "report of $$" > report.txt
new=$(curl -fsS -F file=@report.txt "$api/add?name=report" | sed -n 's/.*"cid":"\([^"]*\)".*/\1/p')
soon 'curl -fsS $api/pins/$new | grep -q "\"status\":\"pinned\""'
curl -fsS -X DELETE $api/pins/$new > /dev/null

curl -fsS "$svc/pins?name=all" | grep -q "$OLD"
curl -fsS $svc/pins/$OLD | grep -q '"status":"pinned"'
new=$(echo "upload of $$" | ipfs add -Q --pin=false)
curl -fsS -H 'Authorization: Bearer none' -d "{\"cid\":\"$new\",\"name\":\"upload\"}" $svc/pins | grep -q requestid
soon 'curl -fsS $svc/pins/$new | grep -q "\"status\":\"pinned\""'
curl -fsS -X DELETE $svc/pins/$new
soon '! curl -fsS $api/allocations | grep -qE "\"(report|upload)\""'

if command -v ipfs-cluster-ctl; then
	ctl="ipfs-cluster-ctl --host /ip4/127.0.0.1/tcp/$REST"
	test "$($ctl peers ls | grep -c 'other peers')" = 3
	$ctl pin ls | grep -q "$OLD"
	$ctl status $OLD | grep -q PINNED
	test -z "$($ctl health alerts)"
	echo "notes of $$" > notes.txt
	new=$($ctl add -Q --name notes notes.txt)
	$ctl pin add --wait --name notes $new | grep -q PINNED
	$ctl pin rm $new
	soon '! $ctl pin ls | grep -q $new'
fi
