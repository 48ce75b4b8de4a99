# start UNIT... stops the units if they run, and begins to start them.
quietly systemctl enable "$@"
quietly systemctl stop "$@"
systemctl reset-failed "$@" 2>/dev/null || :
quietly systemctl start --no-block "$@"
