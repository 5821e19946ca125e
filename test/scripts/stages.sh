# Part of test/run: the stages of --quick, of the plain command, and of --full.
# The plain command must have no step of its own, because only --full is required of every change.
# shellcheck shell=bash
# shellcheck disable=SC2046,SC2086 # lists of packages are split into words on purpose

staticcheck=honnef.co/go/tools/cmd/staticcheck@v0.8.2

# check_formatting checks the Go files that its input lists.
check_formatting() {
	local file files=() unformatted
	while IFS= read -r file; do
		if [[ -f $file && $file != *.pb.go ]]; then files+=("$file"); fi
	done
	[ ${#files[@]} != 0 ] || return 0
	unformatted=$(gofmt -l "${files[@]}")
	if [ -n "$unformatted" ]; then
		printf 'not formatted; run gofmt -w on:\n%s\n' "$unformatted" >&2
		return 1
	fi
}

stage_quick() {
	relax_gc
	if [ ${#patterns[@]} = 0 ]; then
		step "formatting, vet and short tests"
		check_packages $(directories ./... | except ./test/e2e)
		return
	fi
	local pattern dir
	for pattern in "${patterns[@]}"; do
		step "formatting, vet and short tests of $pattern"
		cd "$caller_dir" || return
		dir=${pattern%/...}
		if [ -d "$dir" ]; then # it may belong to another module
			cd -P "$dir" || return
			pattern=.${pattern#"$dir"}
		fi
		check_packages "$pattern"
	done
}

check_packages() {
	directories "$@" | while IFS= read -r dir; do printf '%s\n' "$dir"/*.go; done | check_formatting
	go vet "$@"
	tests -short -timeout 10m "$@"
}

stage_static() {
	relax_gc
	step "formatting"
	git ls-files -co --exclude-standard '*.go' | check_formatting

	step "vet"
	go vet ./... # test/arch type-checks the code for other systems

	step "staticcheck"
	if go run $staticcheck -version; then
		GOMEMLIMIT=3GiB go run $staticcheck ./...
	else
		missing_prerequisite "staticcheck: Go downloads it, which requires network access"
	fi
}

stage_clients() {
	step "Node.js: tsc --strict and ESLint"
	if has_node_client; then
		build_node_client
		npm run --prefix "$node_client" --silent lint
	else
		missing_prerequisite "the Node.js client's development dependencies: run npm ci in transport/clients/node"
	fi

	step "Python: ruff and mypy --strict"
	local bin=$DROSSEL_TEST_PYTHON_ENV/bin
	if [ -x "$bin/python" ]; then
		cd transport/clients/python || return
		"$bin/ruff" check --no-cache
		"$bin/ruff" format --no-cache --diff src tests
		"$bin/mypy" --strict --cache-dir "$temp/mypy"
	else
		missing_prerequisite "the Python client's development dependencies: see transport/clients/python/README.md"
	fi
}

# These packages start first, so that the others fill the time beside them.
slowest="./node ./test/sim ./test/model ./node/ownership ./test/arch"
# The race detector makes these packages several times slower. Those of the product have no goroutines or locks, and the
# tests of node and test/sim run their code with the detector.
sequential="./test/model ./node/ownership ./test/arch ./bucket/lease ./bucket/protect"
# These never wait for a real clock, so they can run at a low priority while later stages wait for processes.
deferrable='^\./(test/sim|test/arch|node/ownership|bucket/lease|bucket/protect)( |$)'

# is_concurrent reports whether a package of the product starts goroutines or imports sync.
is_concurrent() {
	[[ $1 != ./test/* ]] && grep -qE --exclude '*_test.go' '^[[:space:]]*go [a-zA-Z]|\.Go\(|"sync(/atomic)?"' "$1"/*.go
}

stage_unit() {
	relax_gc
	step "with the race detector"
	local packages package raced='' others=''
	packages=$(directories ./... | except ./test/e2e $slowest)
	for package in $slowest $packages; do
		if is_concurrent "$package" || { $full && ! contains "$sequential" "$package"; }; then
			raced="$raced $package"
		else
			others="$others $package"
		fi
	done
	if has_race_detector; then
		race -short="$short" -timeout 20m -- $raced
	else
		missing_prerequisite "the race detector: install a C compiler (Debian: gcc)"
		others="$raced $others"
	fi

	step "without the race detector: the other packages, and tests that are too slow with it"
	{
		# $temp/again lists the tests that were skipped or shortened under the race detector. test/sim sorts first.
		sort -u "$temp/again" | relative | awk -F '\t' '{ tests[$1] = tests[$1] "|" $2 }
			END { for (dir in tests) print dir, "-run ^(" substr(tests[dir], 2) ")$" }' | sort -r
		printf '%s\n' $others
	} >"$temp/unraced"
	grep -E "$deferrable" "$temp/unraced" >"$temp/deferred" || true
	grep -vE "$deferrable" "$temp/unraced" | side_by_side -short="$short" -timeout 15m
}

stage_e2e() {
	step "real processes, and the README's commands"
	build_node_client
	tests -short="$short" -timeout 30m -parallel 3 ./test/e2e # the parallel tests mostly wait
}

# check_module runs the static checks in another module: check_module DIRECTORY FLAG...
check_module() { (cd "$1" && go vet "${@:2}" ./... && go run $staticcheck "${@:2}" ./...) || record_failure; }

stage_modules() {
	relax_gc
	step "benchmarks"
	check_module test/bench
	(cd test/bench && tests -timeout 5m ./...)

	step "third-party limiter libraries"
	check_module test/programs/limiters

	step "examples" # the tag avoids compiling a large codec that gin does not need here
	check_module node/limit/examples -tags nomsgpack
	(cd node/limit/examples && tests -tags nomsgpack ./...)
}

stage_release() {
	step "build a release and run its contents"
	(relax_gc && check_module cmd/release)
	(cd cmd/release && tests -timeout 10m ./...)
}

stage_soak() {
	step "one minute of faults"
	test/soak --duration 1m --seed "$seed"
}

stage_benchmarks() {
	step "each benchmark once"
	tests -run '^$' -bench . -benchtime 1x -short $(packages_with Benchmark)
}
