# Part of test/run: the stages that --all adds.
# shellcheck shell=bash
# shellcheck disable=SC2046,SC2086 # lists of packages are split into words on purpose

stage_benchmarks() {
	relax_gc
	step "each benchmark once"
	tests -run '^$' -bench . -benchtime 1x -short $(packages_with Benchmark)
}

stage_lint() {
	step "golangci-lint"
	go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0 run
	step "vet for other systems"
	GOOS=darwin go vet ./...
	GOOS=windows go vet ./...
}

stage_vulnerabilities() {
	step "govulncheck"
	go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
}

stage_coverage() {
	step "statements that the short tests execute, without real processes"
	relax_gc
	local product
	product=$(directories ./... | grep -v '^\./test/\|/drosselv1$' | paste -sd , -)
	tests -timeout 30m -coverpkg "$product" -coverprofile "$temp/coverage" \
		$(packages_with Test | except ./test/e2e ./test/arch) | sed 's/coverage: .*//'
	mkdir -p bin
	go tool cover -html "$temp/coverage" -o bin/coverage.html
	go tool cover -func "$temp/coverage" -o bin/coverage.txt
	awk 'END { print $NF, "of statements; see bin/coverage.html and bin/coverage.txt" }' bin/coverage.txt
}

stage_fuzz() {
	step "fuzzing"
	# The fuzzer has no seed. It saves a failing input in testdata/fuzz, where every later test run finds it.
	# Each target is stopped by an interrupt, because -fuzztime sometimes reports the last run as a failure
	# ("context deadline exceeded", go.dev/issue/75804; fixed in Go 1.27).
	seconds=30
	corpus=$(go env GOCACHE)/fuzz
	fuzz() { # target package binary
		out=$(cd "$2" && timeout --foreground --preserve-status --signal INT --kill-after 60 "$seconds" \
			"$3" -test.run '^$' -test.fuzz "^$1\$" -test.fuzzcachedir "$corpus/$2" \
			-test.fuzzminimizetime 1x -test.parallel 1 2>&1) || {
			printf '%s\n%s %s failed\n' "$out" "$2" "$1"
			return 1
		}
		printf '%s %s\n%s\n' "$2" "$1" "$out"
	}
	build() { # package; prints its fuzz targets
		binary=$temp/fuzz${1//\//-}.test
		go test -c -vet=off -fuzz . -o "$binary" "$1"
		cat "$1"/*_test.go | sed -nE "s|^func (Fuzz[A-Za-z0-9_]*).*|\1 $1 $binary|p"
	}
	export -f fuzz build
	export seconds corpus temp
	packages_with Fuzz | xargs -P 2 -L 1 bash -euc 'build "$@"' build >"$temp/targets"
	xargs -P 4 -L 1 bash -c 'fuzz "$@"' fuzz <"$temp/targets"
}

stage_random() {
	export DROSSEL_TEST_MODE=full
	step "many random cases"
	tests -timeout 30m ./bucket/... ./node/internal/table ./transport/peer/protocol -rapid.checks=2000
	tests -timeout 30m ./ring -rapid.checks=500
	step "accounting: random sequences against the reference model"
	tests -timeout 60m -v -run 'TestRandomSequences/(single|node|memory)' ./test/model -model.explore 2000 | grep -v '^=== '
	tests -timeout 60m -v -run 'TestRandomSequences/(cluster|leases|allowances|redis)' ./test/model -model.explore 200 | grep -v '^=== '
	step "leases: a larger model, a hundred random clusters"
	tests -timeout 60m -run TestModel ./bucket/lease -lease.deep
	tests -timeout 60m -run TestRandom -skip TestRandomMerges -v ./test/sim -seeds 100 | grep -v '^ *--- PASS\|^=== '
	step "ownership: many runs, and whole nodes"
	tests -timeout 60m -skip TestScenarios ./node/internal/ownership -ownership.runs 5
	tests -timeout 60m -v -run TestScenarios ./node/internal/ownership -ownership.runs 20 | grep -v '^ *--- PASS\|^=== '
	tests -timeout 60m -v -run 'TestFleet' ./test/sim -fleets 50 | tail -n 20
	tests -timeout 60m -v -run TestFleetHasOneDecider ./node/internal/ownership -ownership.runs 300 | tail -n 4
	tests -timeout 60m -run TestSettingsHistories ./test/sim -fleets 200
	tests -timeout 60m -run TestLife ./test/sim -fleets 1
	tests -timeout 60m -run 'ThroughRandomRestarts|ReturnOneByOne' ./test/sim -lives 100
	tests -timeout 60m -v -run 'TestChurnLeaksNothing' ./test/sim -comings 1000 | grep -v '^=== '
}

stage_repeat() {
	export DROSSEL_TEST_MODE=full
	step "end-to-end tests with the race detector, and short tests twice in random order"
	build_node_client
	tests -timeout 30m -v -run 'Scale|Roll|Deployment|Cut|Owner|OneToFive|Start|QuietCluster' ./test/e2e -long | grep -v '^=== '
	tests -race -count=1 -timeout 60m -parallel 2 ./test/e2e # three idle daemons keep a core busy
	DROSSEL_TEST_MODE='' # the stage race runs the long tests
	race -count=2 -shuffle="$seed" -timeout 60m -- $(directories ./node/... ./transport/... ./ring/... | except $sequential)
}

stage_quotas() {
	step "real processes under CPU quotas, beside the same service on Redis"
	tests -count=1 -timeout 30m -v ./test/cpuquota -quotas | grep -v '^=== '
}

stage_kubernetes() {
	export DROSSEL_TEST_MODE=full
	step "the chart and the guides on a real Kubernetes"
	KUBE_DIR=$temp/kubernetes tests -count=1 -timeout 60m -v ./test/kubernetes -cluster
}

stage_endurance() {
	export DROSSEL_TEST_MODE=full
	step "two million customers through restarts, a crash and a restore"
	tests -timeout 60m -v -run TestMillionsOfCustomers ./test/e2e -long
	step "500,000 customers on nodes with 512 MiB"
	tests -timeout 60m -v -run TestMemoryFollowsTheLimit ./test/e2e -long
	step "300,000 customers stay cached"
	tests -v -run TestManyCustomers ./node -customers 300000
	step "one-hour soak"
	test/soak --duration 1h --seed "$seed"
}

stage_interop() {
	export DROSSEL_TEST_MODE=full
	step "third-party clients, and the comparison with envoyproxy/ratelimit"
	build_node_client
	tests -timeout 20m ./test/e2e -run 'TestProgramsOfThirdParties|TestLLMProxySDKs|TestNodeQuickStart|TestNodeClientInNext' -long
	tests -timeout 20m ./test/e2e -run 'TestCodingAgents|TestTeamOfAgents' -long
	tests -timeout 20m ./test/e2e -run 'TestNewestSDKs|TestJWTWithOpenIDProvider|TestJWTInBrowser' -long
	tests -timeout 20m ./test/e2e -run 'TestGoFrameworkVersions|TestPythonFrameworkVersions' -long
	tests -timeout 30m ./test/e2e -run TestNodeFrameworkVersions -long
	tests -timeout 20m ./test/e2e -run 'TestNodeClientInWorkerd|TestNodeClientInNest' -long
	tests -timeout 30m ./test/e2e -run TestGeneratedClients -long
	(cd test/bench && tests -count=1 -timeout 30m -run TestSameAsRatelimit -others -v . | grep -v '^=== ')
	step "the last release's client tests against the current clients"
	tests -timeout 30m ./test/e2e -run TestClientTestsOfLastRelease -long
}

stage_measurements() {
	export DROSSEL_TEST_MODE=full
	step "each comparison with other limiters once"
	(cd test/bench && tests -run '^$' -timeout 1h -bench . -benchtime 1x ./...)
	step "measurements"
	tests -run TestClusterSizes -v ./test/e2e -long
	tests -run '^$' -bench . ./node/internal/table ./node ./ring
	(cd test/bench && GOMAXPROCS=1 tests -run '^$' -bench 'Forward' -benchtime 21x ./... &&
		tests -run '^$' -bench 'Ratio' -benchtime 21x ./... &&
		tests -timeout 1h -run '^$' -bench 'Unary|BenchmarkBatch|Envoy' -benchtime 21x -others .)
}
