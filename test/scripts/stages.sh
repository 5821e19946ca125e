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
	if $raced; then
		race -- $(directories "$@")
	else
		tests "$@"
	fi
}

stage_static() {
	step "formatting"
	git ls-files -co --exclude-standard '*.go' | check_formatting
}

# The product is compiled with Go's default flags, so that it shares the build cache with every other go command.
stage_unit() {
	relax_gc
	step "go test ./..."
	# Compilers and linkers end within seconds, so they need not collect garbage. This does not affect the cache.
	local flags=(-toolexec 'env GOGC=off GOMEMLIMIT=1GiB') later='' name
	# Without inlining and debug information, these large suites compile a third faster. Nothing imports them.
	for name in adapters cpuquota e2e model sim; do flags+=("-gcflags=./test/$name=-l -dwarf=false"); done
	# Many tests wait for a real clock, and would leave one of few cores idle.
	if [ "$(getconf _NPROCESSORS_ONLN)" -lt 4 ]; then flags+=(-p 3); fi
	if contains "$stages" long; then later="$deferrable $(long_packages)"; fi
	if contains "$stages" e2e; then later="$later ./test/e2e"; fi
	if [ -z "$later" ]; then
		tests "${flags[@]}" ./...
	else # those stages run the short tests of their packages too
		tests "${flags[@]}" $(directories ./... | except $later)
	fi
}

stage_linters() {
	# The plain command omits vet, whose first run analyzes every dependency.
	step "vet"
	(relax_gc && go vet ./...) || record_failure # test/arch type-checks the code for other systems

	step "staticcheck"
	(relax_gc && GOMEMLIMIT=3GiB go run $staticcheck ./...) || record_failure

	step "Node.js: tsc --strict and ESLint"
	build_node_client
	npm run --prefix "$node_client" --silent lint
	cp test/scripts/eslint.config.mjs "$node_client/repository.config.mjs"
	npm exec --prefix "$node_client" --no -- eslint --config "$node_client/repository.config.mjs" --max-warnings 0 \
		node/page/files test/programs test/e2e/testdata

	step "Python: ruff and mypy --strict"
	local bin=$DROSSEL_TEST_PYTHON_ENV/bin
	cd transport/clients/python || return
	"$bin/ruff" check --no-cache
	"$bin/ruff" format --no-cache --diff src tests
	"$bin/mypy" --strict --cache-dir "$temp/mypy"
}

# These never wait for a real clock. The slowest comes first.
deferrable="./test/sim ./node/internal/ownership ./test/arch ./bucket/lease ./bucket/protect"
# These have no goroutines of their own, and the race detector makes them several times slower. The tests of node and
# test/sim run the same code with it.
sequential="./test/model ./node/internal/ownership ./test/arch ./bucket/lease ./bucket/protect"

# concurrent matches code that starts goroutines, shares memory, or runs nodes.
concurrent='^[[:space:]]*go [a-zA-Z]|\.Go\(|"(sync|sync/atomic|testing/synctest|.*/drossel/node)"'
# asks_for_mode matches tests that depend on the mode.
asks_for_mode='machine\.(Full|All|Few|Some|Seeds|Brief|Trim|Sweep|Heavy|Exhaustive)\(|mutate\.Run\('

# race_mode prints the mode of the tests with the race detector. Only --all runs long ones.
race_mode() { if [ "$mode" = --all ]; then echo full; fi; }

background_race() { echo "$(race_mode) ${race_flags[*]} -cpu 1 ./test/sim"; }

# race_packages prints the concurrent packages, and those of the command line, whose tests start nodes indirectly.
race_packages() {
	{
		packages_with Test | except ./test/e2e ./test/sim $sequential | with_text "$concurrent" '*.go'
		directories ./cmd/internal/command/... | with_text '^func Test' '*_test.go'
	} | sort -u
}

stage_race() {
	relax_gc
	step "the tests of concurrent code, with the race detector"
	export CGO_ENABLED=1
	has_race_detector || missing_prerequisite "the race detector: install a C compiler (Debian: gcc)"
	export DROSSEL_TEST_MODE
	DROSSEL_TEST_MODE=$(race_mode)
	race -timeout 1h -- $(race_packages)
}

background_long() { printf "${mode#--} %s\n" $deferrable; }

long_packages() { directories ./... | except ./test/e2e $deferrable | with_text "$asks_for_mode" '*_test.go'; }

stage_long() {
	relax_gc
	enable_long_tests
	step "long tests, and more seeds"
	tests -timeout 1h $(long_packages)
}

stage_e2e() {
	enable_long_tests
	step "real processes, and the README's commands"
	build_node_client
	tests -timeout 1h -parallel 6 ./test/e2e # the parallel tests mostly wait
}

# check_module runs the static checks in another module: check_module DIRECTORY [FLAG...] PATTERN
check_module() { (cd "$1" && go vet "${@:2}" && go run $staticcheck "${@:2}") || record_failure; }

# The go command tracks no file outside a test's module. So the tests of other modules that build the daemon or read
# the manual need -count=1, or their results would be cached across a change.
stage_modules() {
	enable_long_tests
	relax_gc
	step "benchmarks"
	check_module test/bench ./...
	(cd test/bench && tests -count=1 -timeout 5m ./...)

	step "third-party limiter libraries"
	check_module test/programs/limiters ./...

	step "examples" # the tag avoids compiling a large codec that gin does not need here
	check_module node/limit/examples -tags nomsgpack ./...
	(cd node/limit/examples && tests -tags nomsgpack ./...)
}

# chart_is_released reports whether the chart, and the files that its tests read, are those of the last release.
chart_is_released() {
	local last inputs=(cmd/release/{chart,compose.yaml,go.mod} node/metrics/{alerts.yaml,dashboards}
		cmd/drossel/docs/guides/embedded-cluster.md ':!cmd/release/chart/cluster_test.go') # only --all runs the last
	last=$(grep -oE '[0-9a-f]{40}' test/release/release.go | head -n 1)
	git diff --quiet "$last" -- "${inputs[@]}" 2>/dev/null && [ -z "$(git ls-files -o --exclude-standard "${inputs[@]}")" ]
}

stage_release() {
	enable_long_tests
	relax_gc
	step "build a release and run its contents"
	local packages=./...
	if [ "$mode" != --all ] && chart_is_released; then # its tests compile Helm and Kubernetes
		packages=$(cd cmd/release && directories ./... | except ./chart)
		printf '%s\t%s\n' "$PWD" "a change of the Helm chart since the last release: test/run --all tests it anyway" >>"$temp/skips"
	fi
	check_module cmd/release $packages
	(cd cmd/release && tests -count=1 -timeout 10m $packages)
}

stage_soak() {
	step "one minute of faults"
	test/soak --duration 1m --seed "$seed"
}
