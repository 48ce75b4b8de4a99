# What .ci/run and .ci/release-check share. A step is a target of the Makefile, and a failed one does not hide the later ones.

. .ci/table.sh

# With this, a test that lacks a tool fails instead of being skipped.
export CI=true

scratch=$(mktemp -d)
results=$scratch
export TEST_EVENTS=$scratch GO_TEST=$PWD/.ci/go-test

# When a step has ended, this file has its result, such as "passed 12 20" for twelve seconds and twenty of CPU.
result_of() { echo "$results/$1.result"; }

# still_counts STEP is asked after a step has passed. A script that keeps results replaces both functions.
still_counts() { true; }

clean_up() {
	local group
	for group in $(jobs -p); do kill -- "-$group" 2>/dev/null || true; done
	rm -rf "$scratch"
}
trap clean_up EXIT
# A second signal must not end the clean-up.
trap 'trap "" INT TERM HUP; exit 1' INT TERM HUP

# choose [STEP...] checks the names against $all. Without any, it chooses all.
choose() {
	local name
	for name; do
		[[ " ${all[*]} " == *" $name "* && $name != *" "* ]] || { echo "there is no step \"$name\"; the steps are: ${all[*]}${hint:-}" >&2; exit 2; }
	done
	chosen=${*:-${all[*]}}
}

only_chosen() {
	local name
	for name; do [[ " $chosen " != *" $name "* ]] || echo "$name"; done
}

# Tools are kept by version, so each fresh clone can use those of the last.
if [ ! -e .bin ]; then
	tools=${XDG_CACHE_HOME:-$HOME/.cache}/chancery/tools
	mkdir -p "$tools"
	ln -sfn "$tools" .bin
fi
.ci/install make:make

# step STEP [COMMAND...] runs a step, under a command such as nice.
step() {
	local name=$1 began=$SECONDS result=passed TIMEFORMAT='%0U + %0S'
	shift
	echo "== make $name"
	# In a subshell, time does not count the steps that end meanwhile in the background.
	(time "$@" make --no-print-directory "$name" 2>&1) 2>"$scratch/$name.cpu" || result=FAILED
	[ $result = FAILED ] || still_counts "$name" || result=void
	echo "$result $((SECONDS - began)) $(($(tail -1 "$scratch/$name.cpu")))" >"$(result_of "$name")"
	echo "== make $name: $result in $((SECONDS - began)) s"
}

has_passed() { grep -qs '^passed' "$(result_of "$1")"; }

# in_background NICENESS STEP... runs steps one after the other, and leaves their process in $!. They get a process group, for clean_up,
# but no session: Linux's autogroups give a session a full share of the CPU despite nice. A step that has begun elsewhere is left out.
in_background() {
	local name niceness=$1
	shift
	set -m
	(for name; do
		mkdir "$scratch/$name.begun" 2>/dev/null || continue
		step "$name" nice -n "$niceness" >"$results/$name.log" 2>&1
		tail -1 "$results/$name.log"
	done) </dev/null &
	set +m
}

# two_at_a_time STEP... runs steps that mostly wait. Name the longest first.
two_at_a_time() {
	in_background 0 "$@"
	local first=$!
	in_background 0 "$@"
	wait $!
	await_background $first "$@"
}

# await_background PROCESS STEP... waits for such steps, and shows the output of those that have failed.
await_background() {
	local name
	wait "$1"
	shift
	for name; do has_passed "$name" || cat "$results/$name.log"; done
}

# row STEP RESULT SECONDS CPU BUDGET prints a row of the table.
row() {
	local mark=
	[ "$5" = - ] || [ "$4" -le "$5" ] || mark="  over by $(($4 - $5))"
	printf '%-22s %-7s %7d %6d %7s%s\n' "$@" "$mark"
}

# report STEP... prints the table of these steps, and fails unless all have passed. A step that is over its budget is only marked.
report() {
	local name result seconds cpu total=0 budget=0 failed=()
	for name; do has_passed "$name" || failed+=("$name"); done
	if compgen -G "$TEST_EVENTS/*.json" >/dev/null; then
		echo "== the slowest tests"
		jq --null-input --raw-output --from-file .ci/slowest.jq "$TEST_EVENTS"/*.json || true
		echo "== the tests whose clusters used the most CPU"
		jq --null-input --raw-output --from-file .ci/dearest.jq "$TEST_EVENTS"/*.json || true
		if [ ${#failed[@]} -gt 0 ]; then
			echo "== the failed tests"
			jq --null-input --raw-output --from-file .ci/failures.jq "$TEST_EVENTS"/*.json || true
		fi
	fi
	echo "== the steps"
	printf '%-22s %-7s %7s %6s %7s\n' step result seconds CPU budget
	for name; do
		result="not run" seconds=0 cpu=0
		[ ! -e "$(result_of "$name")" ] || read -r result seconds cpu <"$(result_of "$name")"
		row "$name" "$result" "$seconds" "$cpu" "${budget_of[$name]}"
		total=$((total + cpu))
		if [ "$budget" != - ] && [ "${budget_of[$name]}" != - ]; then budget=$((budget + ${budget_of[$name]})); else budget=-; fi
	done
	row "in all" "" "$SECONDS" "$total" "$budget"
	if [ ${#failed[@]} -gt 0 ]; then
		echo "failed after $SECONDS s: ${failed[*]}"
		return 1
	fi
	if [ "$*" = "${all[*]}" ]; then echo "all passed in $SECONDS s"; else echo "$* passed in $SECONDS s"; fi
}
