# aside UNIT [file:NAME | dir:PATH]... stops a unit for good, and gives what it has another name. It deletes no data.
[ "$(systemctl show -p LoadState "$1")" = LoadState=not-found ] || quietly systemctl disable --now "$1"
shift
for subject; do
	name=${subject#*:}
	case $subject in
	file:*)
		keep "$name"
		rm -f "$etc/$name"
		;;
	dir:*)
		if [ ! -d "$name" ]; then
			:
		elif mountpoint -q "$name" || [ -L "$name" ]; then
			mkdir "$name/.removed-$now"
			find "$name/" -mindepth 1 -maxdepth 1 ! -name '.removed-*' ! -name lost+found -exec mv -t "$name/.removed-$now" {} +
			say "$name/.removed-$now"
		else
			mv -T "$name" "$name.removed-$now"
			say "$name.removed-$now"
		fi
		;;
	esac
done
