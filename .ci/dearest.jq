# Lists the tests whose clusters of separate processes used the most CPU. A subtest counts for its test.
reduce (inputs | select(.Test) | select(.Output // "" | contains(": the cluster used "))) as $event ({};
	.["\($event.Package | sub(".*\\.git/"; "")) \($event.Test | split("/")[0])"] += ($event.Output | capture("used (?<s>[0-9.]+) s").s | tonumber))
| to_entries | sort_by(-.value) | .[:25][] | "\(.value | round) s\t\(.key)"
