# copy DIR... gives those new data directories to the service's user, and installs the files of the archive on standard input.
id chancery >/dev/null 2>&1 || fail "there is no user chancery: install the package, or run 'systemd-sysusers chancery.conf'"
for dir; do
	(umask 022 && mkdir -p "$dir")
	[ "$(stat -L -c %U "$dir")" = chancery ] && continue
	[ -z "$(find "$dir/" -mindepth 1 -maxdepth 1 ! -name lost+found)" ] || fail "$dir is not empty, and belongs to somebody else: name a directory below it"
	chown chancery:chancery "$dir"
	chmod 750 "$dir"
done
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
