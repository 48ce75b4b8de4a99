# unpack FORMAT FILE prints the binary of a package.
unpack() {
	case $1 in
	deb) dpkg-deb --fsys-tarfile "$2" | tar -xO ./usr/bin/chancery ;;
	rpm) rpm2archive - <"$2" | tar -xzO --wildcards '*usr/bin/chancery' ;;
	esac
}
# need FORMAT fails on a machine that has another kind of packages.
need() {
	case $1 in
	deb) command -v dpkg ;;
	# Debian has the command too, which would overwrite what dpkg has installed.
	rpm) rpm --query rpm ;;
	esac >/dev/null 2>&1 || fail "this machine does not get its software from .$1 files: expected the other kind of package"
}
