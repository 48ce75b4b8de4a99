# check BINARY SERVICE... lets a binary judge the archive on standard input, whose paths lead into $work/check.
binary=$1
shift
trap 'rm -rf $work/check' EXIT
rm -rf $work/check
mkdir $work/check
tar -C $work/check -xzf -
[ ! -d $etc/credentials ] || [ -d $work/check/credentials ] || ln -s $etc/credentials $work/check/credentials
for service; do
	verdicts=$("$binary" configs check "$work/check/$service.properties" --service "$service" 2>&1) ||
		fail "$service would refuse its settings: $(printf '%s\n' "$verdicts" | grep -v ' applied')"
done
