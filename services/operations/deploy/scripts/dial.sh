# dial HOST PORT connects standard input and output to a port. It needs neither root nor forwarding by sshd, but bash, which can open sockets.
command -v bash >/dev/null || fail "bash is not installed there, and is needed to reach the ports"
say dialing
exec bash --norc -c 'exec 3<>"/dev/tcp/$1/$2" || exit; echo "chancery: connected"; cat <&3 & cat <&0 >&3 & wait -n; kill $(jobs -p)' bash "$@"
