# own DIR... gives new data directories to the service's user.
id chancery >/dev/null 2>&1 || fail "there is no user chancery: install the package, or run 'systemd-sysusers chancery.conf'"
for dir; do
	above=$dir
	while [ "$above" != / ]; do
		if findmnt --fstab --mountpoint "$above" >/dev/null 2>&1 && ! mountpoint -q "$above"; then
			fail "$above is in /etc/fstab, but is not mounted: mount it, or the node would write to the disk below"
		fi
		above=$(dirname "$above")
	done
	(umask 022 && mkdir -p "$dir")
	[ "$(stat -L -c %U "$dir")" = chancery ] && continue
	[ -z "$(find "$dir/" -mindepth 1 -maxdepth 1 ! -name lost+found)" ] || fail "$dir is not empty, and belongs to somebody else: name a directory below it"
	chown chancery:chancery "$dir"
	chmod 750 "$dir"
done
