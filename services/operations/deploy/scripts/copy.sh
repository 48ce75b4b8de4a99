# copy installs the files of the archive on standard input.
id chancery >/dev/null 2>&1 || fail "there is no user chancery: install the package, or run 'systemd-sysusers chancery.conf'"
trap 'rm -rf $etc/.new' EXIT
rm -rf $etc/.new
[ -d $etc ] || mkdir -m 755 $etc
mkdir $etc/.new
tar -C $etc/.new -xzf -
cd $etc/.new
chown -R chancery:chancery .
sync -f .
# The properties come last, because they refer to the other files.
for file in $(find . -type f ! -name '*.properties') $(find . -type f -name '*.properties'); do
	keep "$file"
	[ "$(dirname "$file")" = . ] || install -d -m 700 -o chancery -g chancery "$etc/$(dirname "$file")"
	mv -f "$file" "$etc/$file"
done
sync -f $etc
# A process counts as older than a file from the second in which it began.
sleep 1
