# upload FORMAT SUM stores the package on standard input, with its binary.
need "$1"
cat >$work/package
unpack "$1" $work/package >$work/chancery
[ "$(checksum <$work/chancery)" = "$2" ] || fail "the package has arrived damaged, or the disk of $work is full"
chmod 700 $work/chancery
$work/chancery version >/dev/null || fail "the package's binary does not run here, on $(uname -m)"
