# inspect FORMAT describes the package on standard input, and leaves nothing behind.
need "$1"
package=$(mktemp)
trap 'rm -f "$package"' EXIT
cat >"$package"
# The names are at the start, and the pipes of unpack hide a failure, so the whole file is read first.
case $1 in
deb) dpkg-deb --fsys-tarfile "$package" >/dev/null 2>&1 && names=$(dpkg-deb --show --showformat '${Package} ${Version}' "$package") ;;
rpm) rpm --checksig --nosignature "$package" >/dev/null 2>&1 && names=$(rpm -qp --qf '%{NAME} %{VERSION}' "$package") ;;
esac || fail "the file is damaged or incomplete: copy it again, and compare it with SHA256SUMS"
say "$names" "$(unpack "$1" "$package" | checksum)"
