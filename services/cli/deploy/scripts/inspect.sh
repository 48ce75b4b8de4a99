# inspect FORMAT describes the package on standard input, and leaves nothing behind.
need "$1"
package=$(mktemp)
trap 'rm -f "$package"' EXIT
cat >"$package"
case $1 in
deb) names=$(dpkg-deb --show --showformat '${Package} ${Version}' "$package") ;;
rpm) names=$(rpm -qp --qf '%{NAME} %{VERSION}' "$package") ;;
esac
say "$names" "$(unpack "$1" "$package" | checksum)"
