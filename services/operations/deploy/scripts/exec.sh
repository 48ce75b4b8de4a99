# exec PROGRAM ARGUMENT... runs it, with its output as it is.
exec "$@"
