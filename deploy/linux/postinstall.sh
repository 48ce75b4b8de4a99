#!/bin/sh
# Starts and restarts nothing: the nodes of a cluster must restart one at a time.
set -e
if command -v systemd-sysusers >/dev/null; then
	systemd-sysusers chancery.conf
	# The unit would create it only at its first start, and the commands of a restore come before that.
	[ -e /var/lib/chancery ] || install -d -m 750 -o chancery -g chancery /var/lib/chancery
elif command -v useradd >/dev/null && ! id chancery >/dev/null 2>&1; then
	useradd --system --user-group --home-dir /var/lib/chancery --shell /sbin/nologin chancery
fi
if [ -d /run/systemd/system ]; then
	systemctl daemon-reload
fi
