# Lists the tests that took longest, without the time for which they waited for a slot.
reduce (inputs | select(.Test)) as $event ({};
	"\($event.Package | sub(".*\\.git/"; "")) \($event.Test)" as $name
	| if $event.Elapsed then .[$name] += $event.Elapsed
	elif $event.Output // "" | contains(": queued for ") then .[$name] += -($event.Output | capture("queued for (?<s>[0-9.]+) s").s // 0 | tonumber)
	else . end)
| to_entries | sort_by(-.value) | .[:25][] | "\(.value | round) s\t\(.key)"
