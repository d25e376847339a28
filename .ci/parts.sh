# The parts of .ci/test, and the lists that say when each one runs. The workflows get their lists from here, and
# tests/arch checks that no test is left out.

# .ci/run has make test and these parts. Except for lint, they are selections from the parts of make check.
gate=(lint scenarios redis messages upgrade browser heavy)

check=(test lint e2e fleet manual clients race deploy cluster arm64 compose package images release cost)
rest=("${check[@]:1}")
prerelease=("${check[@]}" vuln scale)
nightly=("${check[@]}" mistakes fuzz seeds newest vuln)
weekly=(kube)

# These parts have no timeouts in real time, so they take the CPU time that the suites leave.
beside_suites=(lint cluster)

# These parts mostly build, so they take the cores that the guest of the part package leaves.
beside_guest=(images release)

# Nothing runs beside these parts, because they measure, or their emulators and containers need the whole machine.
# The part newest replaces packages that the others use.
alone=(arm64 compose cost kube newest scale)

# Only the part seeds draws a new seed.
export RAPID_SEED=1

# packages_except PACKAGE...: prints all Go packages but these.
packages_except() { go list -find "${go_packages[@]}" | grep -vxFf <(go list -find "$@"); }

# importers PACKAGE: prints the packages whose tests without build tags import a package.
importers() {
  go list -f '{{.ImportPath}} {{join .TestImports " "}} {{join .XTestImports " "}} ' "${go_packages[@]}" |
    sed -n "\\|.$1 |s/ .*//p"
}

# seeded: prints a pattern for the tests of tests/cluster that take their seed from the flags.
seeded() {
  awk -F '[ (]' '/^func / { name = $2 }
    name ~ /^Test/ && /eachSeed|underLoad|firstSeed/ && !seen[name]++ { printf "%s^%s$", bar, name; bar = "|" }' \
    tests/cluster/*_test.go
}

# These tests of tests/cluster have large loads, for which the race detector needs minutes.
loads='^TestOverloadRejectsOnlyBusyTopics$|^TestOverloadBetweenSites$|^TestMemoryIsBoundedWhileAHandlerHangs$'
loads+='|^TestEventsOfRollingRestartAndKilledEdge$|^TestPresenceRestartsDuringDrainsWithoutEvents$'

# These tests of tests/cluster repeat, with many rows or long waits, what others do under the race detector: the canaries
# and deployments of canary_test.go and pipelines_test.go, and the faults of partitions_test.go and hosts_test.go.
tables='^TestVerdicts$|^TestCanariesOfAShop$|^TestCanaryKeepsItsShareAcrossEdgesAndPlanners$'
tables+='|^TestWaitingGroupOutlastsMishaps$|^TestAbortDoesNotWaitForGreen$|^TestRestartsOfTheOldGroupDelayNoMove$'
tables+='|^TestNoPartitionLosesSilently$|^TestRoundsAfterOrdinaryFailures$|^TestRestartsOfSurvivorsCauseNoRefetch$'
tables+='|^TestReturningRouterDoesNotVouchForContinuedHistories$|^TestReloadsAfterALostHostAreSpreadAndBecomeRare$'

# This test of tests/cluster calls Redis in real time, so it needs the normal priority.
contract='^TestStoresKeepTheirContract$'

# These tests repeat with many cases or clients what shorter ones cover.
long='^Test(AStormEndsAndPagesStayFast|Hammer|ThousandsOfConnects)$'

# These packages and tests are long computations without shared data, which the race detector would only slow down.
sequential=(./pkg/wsframe ./services/edge/internal/protocol ./services/presence/balance/...)
sequential+=(./services/presence/{store,internal/events/census} ./services/router/internal/handlers/schedule)
properties='^Test(PlannedChangesKeepHistories|FailuresNeverMixHistories|PlannedChangesLoseNothing'
properties+='|AtMostOnceAfterFailures|Model|DocsHaveTheFiguresOfTheSimulator)$'

# The tests of these packages would compile Kubernetes' types, Envoy's or a plotting library.
heavy=(./internal/kube/client ./services/presence/kubernetes/costs ./services/presence/xds ./.ci/generate/draw)

# This test of tests/e2e has the traffic of many clients, so no other runs beside it.
rotation='^TestRulesAndSecretsChangeUnderTraffic$'

# This one runs several seeds side by side, so it runs alone too.
judge='^TestPagesEqualTheirDatabase$'

# These tests of tests/e2e belong to make test.
basics='^TestPhoenixJS$/^(channels|presence|longpoll|resume)\.test'

# These scenarios of tests/cluster belong to make test, one for each kind of change. The gate has all of them.
main_scenarios='^TestAllEdgesDeliverInTheSameOrder$|^TestCrashOfTheOwner$|^TestRollingRestartOfAllRouters$'
main_scenarios+='|^TestEdgeDrains$|^TestPartitionBetweenRoutersAndHeal$|^TestPlannedChangesLoseNoHistory$'
main_scenarios+='|^TestNewEdgeGetsItsShare$|^TestUsersOfAKilledEdgeDisappear$|^TestBanHoldsWhileItsEdgeIsAway$'
main_scenarios+='|^TestFirstDeploymentNeedsNoGroup$'

# These tests share a package with a suite, but need no real processes. The part race has them.
untagged='^Test(OnlyAcceptedWeightsCountAsRead|GuideQuotesTheExample|RecipesQuoteTheExample)$'

# These are the long tests of tests/compose that start no fleet.
without_fleet='^Test(ExampleCompilesInItsDockerfile|ImagesAreReproducible|SettingsOfUsersReachTheContainers)$'

# restrict_path FOLDER: leaves only Go, Node and the tools of every Unix system in PATH. So a test
# of make test that needs another program fails on every machine, not only on a new one.
restrict_path() {
  local name
  rm -rf "$1"
  mkdir -p "$1"
  # Version managers replace go and node by scripts that need the original PATH.
  ln -s "$(go env GOROOT)/bin/go" "$1/go"
  ln -s "$(node -p process.execPath)" "$1/node"
  for name in awk basename bash cat chmod cp cut date dirname echo env false find grep gzip head ls mkdir mktemp mv nice printf rm \
    sed sh sleep sort tail tar touch tr true wc xargs yes; do
    ln -s "$(type -P "$name")" "$1/$name"
  done
  export PATH=$1
}

# follows PART: succeeds if the same run has that part too. .ci/run and the workflows name their parts in LATER_PARTS.
follows() { chosen "$1" || grep -qw "$1" <<<"${LATER_PARTS-}"; }

redis_packages() { importers tests/redistest | grep -v '/tests/cluster$'; }

# left_to_others: prints the packages whose short tests another part of the same command would repeat. A run with the
# race detector is no repetition, because it has another build and another timing.
left_to_others() {
  if follows redis; then redis_packages; fi
  if follows cluster; then printf '%s\n' "${sequential[@]}"; fi
}

# With -short, a test that needs Redis, PostgreSQL or another program skips and says so. Go repeats only
# the packages whose code or files have changed. It cannot see what other processes read, so tests/arch
# always runs, and the tests with real processes have a checksum of their own.
part_test() {
  local packages inputs= passed=.tools/basics-passed
  if ! $planning; then
    inputs=$(find bin clients/js tests/{conformance,e2e,phoenixjs,process,wsclient} -name node_modules -prune \
      -o -type f -exec cksum {} + | sort | cksum)
    restrict_path "$root/.tools/path" # a new PATH would invalidate Go's results
  fi
  packages=$(packages_except ./tests/{arch,cluster,conformance} "${heavy[@]}" $(left_to_others))
  (
    if $planning || ! grep -qsxF "$inputs" $passed; then
      SKEIN_BIN=$root/bin tests -short -count 1 ./tests/conformance
      suite -run "$basics" -parallel 3 ./tests/e2e
      quietly env -C clients/js node --test
      $planning || has_failed || echo "$inputs" >$passed
    fi
    tests -count 1 ./tests/arch
  ) &
  tests -short -skip "$long" -p 4 $packages
  follows scenarios || tests -short -run "$main_scenarios" ./tests/cluster
  wait $!
}

part_lint() {
  local name names
  names=$(.ci/lint --list)
  for name in $names; do quietly .ci/lint "$name"; done
}

# Virtual time stands still while the real Redis works, so the speed of the machine has no effect.
part_scenarios() { tests -count 1 -skip "$loads" ./tests/cluster; }

# A call of Redis fails after a second of real time. So these tests run without the race detector, and no compiler
# competes with them. They wait most of the time.
part_redis() {
  local packages
  packages=$(redis_packages)
  tests -count 1 -p 1 -parallel 6 $packages
}

# with_race ARGS...: only the compiler has a lower priority, because some of these tests use real sockets.
with_race() {
  CGO_ENABLED=1 SKEIN_BIN=$root/bin GORACE=atexit_sleep_ms=0 \
    tests -race -count 1 -toolexec "nice -n 10 env GOGC=400" "$@"
}

# The packages through which a message passes, from a client or a backend to its subscribers.
part_messages() {
  local edge=./services/edge router=./services/router
  with_race -short -p 2 -skip "^TestThousandsOfConnects\$|$properties" \
    $edge $edge/internal/{backlog,hub,latest,longpoll,session,socket,sse,uplink} \
    $router $router/internal/{api,attach,exchange,fanout,handover,peers,route,sites,topiclog} \
    ./internal/pump ./pkg/queue ./client
}

part_upgrade() {
  local stored='^TestStoredHistoriesOpenWhole$|^TestKeysOfTheReleaseWork$|^TestConfigurationsOfTheReleaseLoad$'
  local rolls='^TestUpgradeLosesNoMessage$|^TestDoctorsOfBothReleasesAgree$'
  quietly .ci/baselines
  suite -parallel 2 -run "$rolls|^TestNamesStay\$|$stored" ./tests/compat
}

# tutorial_python: installs the Python that runs the tutorial's app, which takes longer than a test waits.
tutorial_python() { quietly .ci/tool python-web --version; }

part_browser() {
  tutorial_python
  suite -run '^TestPhoenixJS$/^(demo|demo-fleet|judge)\.test' ./tests/e2e
}

# The linters have compiled the dependencies by now.
part_heavy() { tests -short -count 1 "${heavy[@]}"; }

# The race detector gets only the first seed.
race_in_virtual_time() { with_race -timeout 110m -skip "$loads|$tables|$contract" ./tests/cluster; }

part_race() {
  local others
  others=$(packages_except ./tests/{arch,cluster} "${sequential[@]}")
  with_race -p 3 -skip "$properties" ./tests/conformance $others
  with_race -run "$contract" ./tests/cluster
  follows cluster || race_in_virtual_time
}

part_deploy() { suite -parallel 2 -skip "$untagged" ./tests/deploy ./services/presence/xds; }

# The long runs can wait for the CPU beside other parts, so they need more than the usual timeout.
part_cluster() {
  race_in_virtual_time
  suite -timeout 110m -run "$loads|$tables|$(seeded)" ./tests/cluster -first-fault 1 -faults 3 -event-users 2000
  suite "${sequential[@]}"
  suite -run "$properties" ./services/router/internal/exchange ./cmd/skein/{cli,internal/rebalance}
}

part_e2e() {
  tutorial_python
  suite -parallel 4 -skip "$rotation|$judge|$basics" ./tests/e2e/...
  suite -run "$rotation" ./tests/e2e
  quietly .ci/tool geckodriver --version # installs it
  suite -parallel 1 -run "$judge" ./tests/e2e
  suite -run OpenSSL ./services/edge/internal/socket
}

part_fleet() {
  quietly .ci/tool jaeger --path # compiling would starve the processes of the tests
  quietly .ci/baselines

  # Six fleets run at once. On two cores, nine can pause each other, which their members take for failures.
  suite -parallel 3 ./tests/chaos -seed 1 &
  suite -p 1 -parallel 3 ./tests/{balancer,observability,compat}
  wait $!
  suite -parallel 6 ./tests/internal/handlers # they mostly wait for timeouts
}

part_manual() {
  quietly .ci/tool grpcurl --version # installs it, because tests/docs has no network
  quietly .ci/tool docker-compose version
  tutorial_python
  quietly examples/python-inbox/python --version # installs its packages, which takes longer than a test waits
  # Go starts the packages in this order, so the longest are first.
  suite -p 3 -parallel 3 -skip "$untagged" ./tests/{workspace,docs,outbox,inbox,internal/ports,recipe,uwsgi}
  suite ./tests/internal/site # its builds need both cores
}

# make test has the first seeds of the JavaScript client. Each Go test starts compilers, and then dozens of clients.
part_clients() {
  local live=clients/js/src/live
  quietly env SKEIN_CROWDS=1 node --test $live/query-busy.test.mjs $live/recovery.test.mjs
  quietly env SKEIN_SEED=11 SKEIN_RUNS=140 node --test $live/list-property.test.mjs
  quietly env SKEIN_SEED=6 SKEIN_RUNS=35 node --test $live/query-property.test.mjs
  suite -parallel 2 ./tests/clients
  suite -parallel 4 ./tests/backends
  # One driver of SQLite needs C. With these tags, the other packages still come from the cache.
  quietly env CGO_ENABLED=1 CGO_CFLAGS=-O0 go -C .ci/pinned/stores test -vet=off -tags netgo,osusergo -count 1
}

# The emulator is several times slower than the machine, so these tests have little traffic and run one at a time.
part_arm64() {
  quietly .ci/arm64
  SKEIN_BIN=$root/.tools/arm64 suite -parallel 1 -run '^TestPhoenixJS$/^(tour|channels)\.test' ./tests/e2e
}

# An idle fleet needs about half a core, much of it for Docker's health checks, so three tests fill two cores. They need
# more than the usual timeout on a busy machine.
part_compose() {
  quietly .ci/tool docker-compose version # installs both, because the machines of the tests have no network
  quietly .ci/tool docker-compose-2 version
  quietly .ci/tool jaeger --path # compiling would starve the fleets of other tests
  quietly .ci/baselines
  suite -parallel 3 -timeout 110m -skip "$without_fleet" ./tests/compose
  follows images || part_images
}

part_images() { suite -run "$without_fleet" ./tests/compose; }

# The guest has an emulated CPU, but the real timeouts of the units.
part_package() { suite ./tests/debian; }

part_release() { suite ./tests/release; }

part_cost() { quietly .ci/bench cost; }

part_scale() { quietly .ci/bench scale; }

part_mistakes() { quietly .ci/mistakes; }

part_fuzz() { quietly .ci/fuzz 30s; }

# The scheduler's random applications keep their seeds, because some are known to miss an aim.
part_seeds() {
  local packages seed=${SEED:-$((1 + RANDOM * 32768 + RANDOM))}
  packages=$(importers pgregory.net/rapid)
  RAPID_SEED=$seed tests -count 1 -p 2 $packages
  suite -run "$(seeded)" ./tests/cluster -first-fault "$seed" -faults 5
  suite -parallel 3 ./tests/chaos -seed "$seed" -plans 1
  SKEIN_SEED=$seed suite -parallel 1 -run "$judge" ./tests/e2e
  quietly node tests/clients/run.mjs --only '^random' --seed "$seed" "node tests/clients/drivers/js.mjs"
}

# New users install the newest release of a stock client, and not the one in the lock file.
part_newest() {
  local stock=(phoenix @supabase/{supabase,realtime}-js eventsource event-source-polyfill @microsoft/fetch-event-source)
  local files='phoenix-changes|adapter|authenticate|closed|live-phoenix|moves|resume|send|unsent|users'
  files+='|channels|closes|gaps|longpoll|presence|sse|stream-libraries|supabase|supabase-channels|supabase-http|tokens'

  $planning || rm -f tests/phoenixjs/node_modules/.installed # so that npm_install restores the locked versions
  quietly npm install --prefix tests/phoenixjs --no-save --no-audit --no-fund "${stock[@]/%/@latest}"
  suite -parallel 3 -run "^TestPhoenixJS\$/^($files)\.test" ./tests/e2e
  $planning || npm_install tests/phoenixjs
}

part_vuln() { quietly .ci/tool govulncheck ./...; }

part_kube() { quietly .ci/kube; }
