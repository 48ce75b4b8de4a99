# Reads the table in .ci/steps.

steps=()
declare -A lane_of budget_of subjects_of reads_of
while read -r name lane budget subjects reads; do
	steps+=("$name")
	lane_of[$name]=$lane
	budget_of[$name]=$budget
	subjects_of[$name]=$subjects
	reads_of[$name]=$reads
done < <(grep '^[a-z]' .ci/steps)

# steps_in LANE... prints the steps of these lanes, in the order of the table.
steps_in() {
	local name
	for name in "${steps[@]}"; do [[ " $* " != *" ${lane_of[$name]} "* ]] || echo "$name"; done
}

# steps_about SUBJECT prints the steps of a subject.
steps_about() {
	local name
	for name in "${steps[@]}"; do [[ $1 = - || ,${subjects_of[$name]}, != *",$1,"* ]] || echo "$name"; done
}

subjects() { tr ' ,' '\n' <<<"${subjects_of[*]}" | grep -vx -- - | sort -u | paste -s -d ' '; }
