# exec PROGRAM ARGUMENT... runs it with its output as it is, and then prints its warnings.
exec 3>&1
said=$("$@" 2>&1 >&3) || fail "$said"
[ -z "$said" ] || printf '%s\n' "$said"
