# lock RUN holds this machine for a run, until standard input ends or is silent for a minute. It says nothing if the run holds it already.
is_ours() { [ "$(cat $run 2>/dev/null)" = "$1" ]; }
! is_ours "$1" || exit 0
exec 9>>$run
flock -w 5 9 || { ! is_ours "$1" || exit 0; fail "another 'chancery deploy' is changing this machine: $(cat $run)"; }
printf '%s\n' "$1" >$run
# The last step of an interrupted run may still be going on.
flock -w 600 $step true || fail "a step of an earlier 'chancery deploy' has not ended; 'fuser $step' shows its process"
say locked
while timeout 60 sh -c 'read -r line' 9>&-; do :; done
