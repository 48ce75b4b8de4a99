# Every script that changes something begins with this, and has its run as the first argument. One that arrives after its run has
# ended does nothing, and one that has begun keeps the next run waiting.
exec 8>>$step
flock 8
if [ "$(cat $run 2>/dev/null)" != "$1" ] || flock -n $run true; then
	fail "this run no longer holds the machine, which has rebooted or lost the connection"
fi
shift
mkdir -p $work
