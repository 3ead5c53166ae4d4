#!/bin/sh
# Runs before a removal or an upgrade. The data is in the users' home directories,
# and no script of this package touches it.

# For a removal, dpkg passes "remove", and rpm passes 0.
case "${1:-}" in
remove | 0) ;;
*) exit 0 ;;
esac

if [ -d /run/systemd/system ]; then
	systemctl stop 'pinfold@*.service' || true
fi
if command -v systemctl >/dev/null; then
	systemctl --quiet disable pinfold@.service || true # disables the unit for all users
fi
echo "The keys and data of pinfold stay in each user's ~/.pinfold."
