# observe [unit:NAME | file:PATH | dir:PATH | host:NAME | binary | listeners | systemd]... describes each under its position, and changes nothing.
version() { "$1" version 2>/dev/null | sed -n '1s/^chancery \([^ ]*\).*/\1/p'; }
# writable PATH reports whether the service's user has a directory, or the nearest one above it. systemd creates the working directory.
writable() {
	while [ ! -e "$1" ]; do
		[ "$1" != /var/lib/chancery ] || return 0
		set -- "$(dirname "$1")"
	done
	[ "$(stat -L -c %U "$1")" = chancery ]
}
# reach HOST prints how this machine finds a host, or nothing if all is well or it cannot tell.
reach() {
	case $1 in
	*:*) family=ipv6 ;;
	*[!0-9.]*) timeout 5 getent ahosts "$1" >/dev/null 2>&1 || [ $? != 2 ] || echo no-record; return ;;
	*) family=ipv4 ;;
	esac
	case $(ip route get "$1" 2>&1) in
	local*) ;;
	*nreachable*) echo no-route ;;
	*" dev "*) grep -qs 1 /proc/sys/net/$family/ip_nonlocal_bind || echo remote ;;
	esac
}
installed=$(command -v chancery || :)
position=0
for subject; do
	name=${subject#*:}
	case $subject in
	binary)
		[ -z "$installed" ] || say $position "$(checksum <"$installed")" "$(version "$installed")"
		;;
	file:*)
		[ ! -f "$name" ] || say $position "$(stat -L -c '%Z %a %U' "$name")" "$(base64 -w 0 "$name")"
		;;
	dir:*)
		writable "$name" && access=writable || access=other
		say $position $access $([ ! -f "$name/meta.properties" ] || { echo used; base64 -w 0 "$name/meta.properties"; })
		;;
	host:*)
		say $position $(reach "$name")
		;;
	listeners)
		say $position "$(ss -Hltn 2>/dev/null | while read -r _ _ _ address _; do printf '%s ' "$address"; done)"
		;;
	systemd)
		say $position $(systemctl --version 2>/dev/null | sed -n '1s/^systemd \([0-9]*\).*/\1/p')
		;;
	unit:*)
		state=$(systemctl show -p LoadState -p ActiveState -p SubState -p UnitFileState -p MainPID -p ExecMainStartTimestamp -p StatusText "$name")
		pid=$(printf '%s\n' "$state" | sed -n 's/^MainPID=//p')
		if [ "$pid" != 0 ] && [ "$name" != haproxy ]; then
			running=$(version "/proc/$pid/exe")
			[ "/proc/$pid/exe" -ef "$installed" ] && replaced=no || replaced=yes
			# Without a version, the process has ended meanwhile, or systemd has not executed it yet.
			[ -z "$running" ] || state=$(printf '%s\nVersion=%s\nReplaced=%s' "$state" "$running" $replaced)
		fi
		say $position "$(printf '%s\n' "$state" | base64 -w 0)"
		;;
	esac
	position=$((position + 1))
done
