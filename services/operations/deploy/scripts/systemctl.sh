# systemctl ARGUMENT... is that command, as a step.
quietly systemctl "$@"
