# observe [unit:NAME | file:PATH | binary]... describes each under its position, and changes nothing.
version() { "$1" version 2>/dev/null | sed -n '1s/^chancery \([^ ]*\).*/\1/p'; }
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
	unit:*)
		state=$(systemctl show -p LoadState -p ActiveState -p SubState -p UnitFileState -p MainPID -p ExecMainStartTimestamp "$name")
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
