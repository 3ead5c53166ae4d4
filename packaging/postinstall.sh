#!/bin/sh
# Runs after an installation or an upgrade. It restarts the peers of pinfold@.service
# that were running, and starts no others.

if [ -d /run/systemd/system ]; then
	systemctl daemon-reload || true
	systemctl try-restart 'pinfold@*.service' || true
fi

# For an upgrade, dpkg passes "configure OLD-VERSION", and rpm passes 2.
if [ -n "${2:-}" ] || [ "${1:-}" = 2 ]; then
	echo "Unless it runs as pinfold@USER, restart it: type 'pinfold down', and then 'pinfold web'."
fi
