#!/bin/sh
# Stops the services on removal ("remove" from dpkg, 0 from rpm), but not on upgrade. The data and its user stay.
set -e
case "$1" in
remove | 0)
	if [ -d /run/systemd/system ]; then
		systemctl stop 'chancery@*.service'
		systemctl disable chancery@.service
	fi
	;;
esac
