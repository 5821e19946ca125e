# Part of test/run: runs steps, and reports their results.
# shellcheck shell=bash

# run_stage runs $stage in a subshell, so that a failing command ends only that stage.
# The subshell must not be part of a condition, where bash would ignore set -e.
run_stage() {
	local began=$SECONDS
	set +e
	(
		set -e
		"stage_$stage"
	)
	local status=$?
	set -e
	record_time "$stage" "$began"
	[ "$status" = 0 ] || record_failure
}

record_time() { printf '%6d s  %s\n' $((SECONDS - $2)) "$1" >>"$temp/times"; } # NAME START

# step announces the next step of a stage.
step() {
	echo "$*" >"$temp/step"
	printf '\n== %s: %s (after %d s)\n' "$stage" "$*" "$SECONDS"
}

record_failure() { echo "$stage: $(cat "$temp/step" 2>/dev/null)" >>"$temp/failed"; }

# missing_prerequisite fails a full run, and otherwise records a skipped step for the summary.
missing_prerequisite() { # its name, and how to get it
	if $full; then
		echo "needs $1" >&2
		exit 1
	fi
	printf '%s\t%s\n' "$PWD" "$1" >>"$temp/skips"
}

# tests runs go test, and logs its output for the summary. A failure does not end the stage. vet is a step of its own.
tests() { go test -vet=off "$@" 2>&1 | tee -a "$temp/log" || record_failure; }

# The race detector compiles everything again, and its reports need no debug information.
# Since these builds are separate anyway, they also check the invariants: see node/internal/base/invariants.
race_flags=(-race -gcflags=all=-dwarf=false -tags=invariants)

# race runs go test with the race detector: race FLAG... -- PACKAGE...
# Packages that use testing/synctest get one thread. In Go 1.26 the timers of a bubble share one
# context of the race detector, which crashes if two threads fire timers at the same moment.
race() {
	local flags=() bubbles=() plain=() package
	while [ "$1" != -- ]; do
		flags+=("$1")
		shift
	done
	shift
	for package; do
		if grep -qs '"testing/synctest"' "$package"/*_test.go; then bubbles+=("$package"); else plain+=("$package"); fi
	done
	[ ${#bubbles[@]} = 0 ] || tests "${race_flags[@]}" -cpu 1 "${flags[@]}" "${bubbles[@]}"
	[ ${#plain[@]} = 0 ] || tests "${race_flags[@]}" "${flags[@]}" "${plain[@]}"
}

has_race_detector() {
	command -v "$(go env CC | cut -d ' ' -f 1)" >/dev/null && go list -race -find ./ring >/dev/null 2>&1
}

# enable_long_tests makes the rest of the stage run the long tests of the mode. See machine.Full.
enable_long_tests() { export DROSSEL_TEST_MODE=${mode#--}; }

# start_background starts the tests that the function background_$stage prints, if there is one. Each line has a mode and the
# arguments of go test. They never wait for a real clock, so they run at a low priority, while other tests wait.
background='' # STAGE:PROCESS-GROUP of each that has not been awaited
start_background() {
	declare -F "background_$stage" >/dev/null || return 0
	"background_$stage" | sed -E -e 's/^([a-z]*) /DROSSEL_TEST_MODE=\1 go test -vet=off -timeout 3h /' \
		-e '/ -race /s/^/CGO_ENABLED=1 /' >"$temp/$stage.tests"
	set -m
	GOGC=400 nice -n 19 xargs -P 2 -L 1 env <"$temp/$stage.tests" >"$temp/$stage.log" 2>&1 &
	background="$background $stage:$!"
	set +m
}

await_background() {
	local job began
	for job in $background; do
		stage=${job%:*}
		step "the tests that ran in the background"
		began=$SECONDS
		wait "${job#*:}" || record_failure
		record_time "$stage: waiting for the background" "$began"
		background=${background#" $job"}
		tee -a "$temp/log" <"$temp/$stage.log"
	done
}

# relax_gc speeds up compilers and simulations, which spend much of their time collecting garbage.
# The daemons of test/e2e use the default.
relax_gc() { export GOGC=400; }

# directories prints the directories of the packages that match the given patterns. Every list of packages must start
# from it: a search for files would also find the packages of other modules.
directories() { go list -find -f '{{.Dir}}' "$@" | relative; }

# relative replaces the working directory at the start of each line of its input with a dot.
relative() {
	local line
	while IFS= read -r line; do
		if [[ $line/ == "$PWD"/* ]]; then line=.${line#"$PWD"}; fi
		echo "$line"
	done
}

# except prints the lines of its input that are not among its arguments.
except() { grep -vxF "$(printf '%s\n' "$@")"; }

# packages_with prints the packages that have a test function with the given prefix.
packages_with() {
	directories ./... | with_text "^func $1" '*_test.go'
}

# with_text prints the directories of its input in which a file matches an expression: with_text EXPRESSION GLOB
with_text() {
	local dir files=()
	# shellcheck disable=SC2206 # the glob is expanded on purpose
	while read -r dir; do files+=("$dir"/$2); done
	{ grep -lsE "$1" "${files[@]}" || true; } | sed 's|/[^/]*$||' | uniq
}

print_times() {
	printf '\nStages:\n'
	cat "$temp/times"
	printf '\nSlowest packages, without compiling:\n'
	awk '/^(ok|FAIL)/ && $3 ~ /^[0-9.]+s$/ { printf "%6d s  %s\n", $3, $2 }' "$temp/log" | sort -rn | sed -n 1,20p
}

# summary prints what failed and what was skipped, and exits.
summary() {
	local status=$? job
	trap - EXIT
	for job in $background; do kill -- "-${job#*:}" 2>/dev/null || true; done
	if $full && [ -s "$temp/times" ]; then print_times; fi
	if [ -s "$temp/skips" ]; then
		printf '\nSkipped because of missing prerequisites:\n'
		cut -f 2 "$temp/skips" | sort | uniq -c | sed -E 's/^ *([0-9]+) /  \1 × /'
	fi
	if [ -s "$temp/failed" ]; then
		printf '\n'
		grep -E '^ *--- FAIL|^FAIL.*/' "$temp/log" || true
		printf '== failed after %d s:\n' "$SECONDS"
		uniq "$temp/failed" | sed 's/^/  /'
		[ "$mode" = --quick ] ||
			echo "To repeat: $invocation --seed $seed --stage $(cut -d : -f 1 "$temp/failed" | awk '!seen[$0]++' | paste -sd , -)"
		[ "$status" != 0 ] || status=1
	fi
	if ! $finished; then
		printf '\n== stopped after %d s, before all stages had run\n' "$SECONDS"
		[ "$status" != 0 ] || status=1
	elif [ "$status" = 0 ]; then
		printf '\n== passed after %d s\n' "$SECONDS"
		[ -n "$mode" ] ||
			echo "test/run --full adds vet, linters, the race detector, long tests and more real processes."
	fi
	rm -rf "$temp"
	exit "$status"
}
