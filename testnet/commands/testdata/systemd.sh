#!/bin/sh
# TestServiceUnderSystemd runs this as root, in a container with systemd and without a network.
exec >/log 2>&1
set -eux
export PATH=/opt:/usr/bin:/usr/sbin
dir=/alice/.pinfold

alice() { setpriv --reuid=1000 --regid=1000 --clear-groups env HOME=/alice USER=alice XDG_RUNTIME_DIR=/run/user/1000 "$@"; }

# says TEXT COMMAND... fails unless a line of Alice's command begins with the text.
says() {
	text=$1
	shift
	alice "$@" >/output 2>&1 || true
	cat /output
	grep -q "^$text" /output
}

# eventually repeats a command until it succeeds. The test has a deadline.
eventually() { until "$@"; do sleep 0.5; done; }

mkdir -p /alice
chown 1000:1000 /alice
systemctl start dbus.service user@1000.service
alice systemctl --user daemon-reload
alice systemctl show --property=Version
: >/booted

alice pinfold init --name alice --give 1GB --set ipfs.node=embedded --set network.bootstrap= --set network.mdns=false --set network.port_map=false

: "The button on the page replaces the program in the background with the service."
alice pinfold web --no-browser
says "not installed" pinfold service status
alice curl --silent --show-error --fail --unix-socket $dir/api.sock --request POST http://pinfold/computer/autostart
eventually says running pinfold service status
says active systemctl --user is-active pinfold
says NRestarts=0 systemctl --user show --property=NRestarts pinfold

: "After an upgrade, health asks for a restart, and systemctl can do that."
cp /opt/pinfold /opt/new
touch --date=2001-01-01 /opt/new
mv /opt/new /opt/pinfold
says "note: the running pinfold is older" pinfold health
alice systemctl --user restart pinfold
eventually says running pinfold service status
alice pinfold --json health --alive >/health
if grep restart-needed /health; then exit 1; fi

: "The commands stop and start the service."
for start in "web --no-browser" "up --name anna" "service run"; do
	alice pinfold down
	says inactive systemctl --user is-active pinfold
	says "not running" pinfold service status
	alice pinfold $start
	says active systemctl --user is-active pinfold
	says running pinfold service status
done
says anna pinfold config get name

: "A service that cannot start is not called running, and down ends its attempts."
alice pinfold down
cp $dir/config.toml /config.toml
echo "not TOML" >>$dir/config.toml
if alice pinfold up; then exit 1; fi
eventually says failed pinfold service status
alice pinfold down
cat /config.toml >$dir/config.toml
says '\(inactive\|failed\)' systemctl --user is-active pinfold # it is "activating" between attempts

alice pinfold service uninstall
alice pinfold service install --name alma --give 2GB --household attic --region kiel --tags ssd --set tracker.concurrency=3
says running pinfold service status
says '.*"peername":"alma".*"tags":\["ssd"\],"region":"kiel","household":"attic","lent":2000000000' pinfold id --json
says 3 pinfold config get tracker.concurrency
alice pinfold service uninstall
says "not installed" pinfold service status

: "The unit of the packages takes over too. Alice can stop it, but only root can start it."
alice pinfold web --no-browser
systemctl enable --now pinfold@alice
eventually says running pinfold service status
alice pinfold down
eventually says inactive systemctl is-active pinfold@alice
says ".*sudo systemctl restart pinfold@alice" pinfold web --no-browser
says "not running" pinfold service status

: "A new peer waits for its Kubo, which the container lacks."
systemctl disable pinfold@alice
rm -r $dir
alice pinfold service install --name alice --give 1GB --kubo --set ipfs.api=/unix/alice/kubo.sock --set network.bootstrap= --set network.mdns=false --set network.port_map=false
says running pinfold service status
says kubo pinfold config get ipfs.node
alice pinfold service uninstall

: >/passed
