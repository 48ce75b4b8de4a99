# failure UNIT always|exited prints the end of a unit's log, either always or only if its process has failed.
case $2:$(systemctl show -p ActiveState -p SubState -p NRestarts "$1" | tr '\n' ' ') in
always:* | *ActiveState=failed* | *SubState=auto-restart* | *NRestarts=[1-9]*)
	say "$(journalctl --quiet --no-pager --output cat --lines 25 --unit "$1" | base64 -w 0)"
	;;
esac
