# unpack FORMAT FILE prints the binary of a package.
unpack() {
	case $1 in
	deb) dpkg-deb --fsys-tarfile "$2" | tar -xO ./usr/bin/chancery ;;
	rpm) rpm2archive - <"$2" | tar -xzO --wildcards '*usr/bin/chancery' ;;
	esac
}
# need FORMAT fails on a machine that has another kind of packages.
need() {
	[ "$1" = deb ] && tool=dpkg || tool=rpm
	command -v $tool >/dev/null || fail "this machine has no $tool, so it cannot install a .$1 file"
}
