SHELL := bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help

# These targets run OVN or create network namespaces. Elsewhere they would fail late, with errors of the compiler.
LINUX_GOALS := $(filter demo console test test-% search bench lab-up lab-demo lab-test,$(MAKECMDGOALS))
ifneq ($(LINUX_GOALS),)
ifneq ($(shell uname -s),Linux)
$(error make $(LINUX_GOALS) needs Linux. On macOS, "make build-program" builds the CLI, which analyzes files and uses a \
	remote server. For the lab, try "docker compose up" or a Linux VM)
endif
endif

MODULE := github.com/ovn-vpc/ovn-vpc
# hack/install-tool.sh has the same version of golangci-lint, for CI.
GOLANGCI_LINT := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.12.2
ACTIONLINT := github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
NFPM := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
CYCLONEDX_GOMOD := github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
GOVULNCHECK := golang.org/x/vuln/cmd/govulncheck@v1.11.0
GOTESTSUM := gotest.tools/gotestsum@v1.13.0
TFPLUGINDOCS := github.com/hashicorp/terraform-plugin-docs/cmd/tfplugindocs@v0.25.0
# The OpenTofu provider is a Go module of its own, so ./... does not include it.
PROVIDER := cmd/terraform-provider-ovnvpc
# Where `make setup-compat` unpacks other versions of Debian.
OVN_VPC_CACHE ?= $(HOME)/.cache/ovn-vpc
export OVN_VPC_CACHE

# The lab and the packages need these settings. Go compiles everything again for other settings, so all targets use them,
# except test-race. The flags of `go env -w` stay in effect.
export CGO_ENABLED := 0
export GOFLAGS := $(filter-out -trimpath,$(shell GOTOOLCHAIN=local go env GOFLAGS 2>/dev/null)) -trimpath

# npm and the console's build write these files last.
NODE_MODULES := node_modules/.package-lock.json
CONSOLE_ASSETS := server/console/static/assets/licenses.txt

# These tests create network namespaces, so they need root.
WIRE := ^$(MODULE)/(hack/lab|internal/agent/(conntrack|plug)|test/(wire|fabric|demo|agent|status|soak|limits|faults/nb|console/wire).*)$$
# The packages that depend most on the OVN version.
COMPAT := ./test/wire ./test/fabric ./test/northd ./test/pipeline ./test/conformance ./test/upgrade ./test/limits ./examples \
	./internal/analysis/simulate ./internal/sbdb ./internal/agent/vswitchdb ./internal/sandbox
# The slow VM runs only the tests of test/wire whose result depends on the datapath: those of fragments, connection tracking,
# cached flows, meters, MTUs, and the interfaces and routes of the host. Each word is a test, as a regular expression.
KERNEL_filter := TestWire/AcrossTiersNeedsBothACLs TestWire/Stateful.* TestWire/Stateless.* TestWire/.*Established \
	TestWire/RulesChangeWithoutFlush TestWire/ACLReplacementIsAtomic \
	TestWire/Fragments.* TestWire/NoBypass.* TestWire/InfrastructureBypassesACLs TestWire/Router.* TestWire/BandwidthLimits \
	TestWire/AdvertisementGuard TestWire/LoggingIsRateLimited TestGroups/Revocation TestGroups/Infrastructure TestGroups/NoBypassOf.* \
	TestGroups/MembersThatBothSend
KERNEL_nat := TestExternal/NATPaths TestExternal/ServicePaths TestExternal/DistributedFloatingIP TestExternal/NoBypassBy.*Fragment.* \
	TestExternal/NoBypassByConntrack TestExternal/NoBypassFromStatelessTier TestExternal/PortForwardConnections TestExternal/SNATKeeps.* \
	TestExternal/FloatingIPConnections TestExternal/UDPServiceSendsFirst TestExternal/FragmentedReplies \
	TestExternal/FormerBackendsFinish TestConnectionsSurviveGatewayMoves \
	TestPathMTU/VLAN0 TestTierRoutes/Filtering TestTierRoutes/PathMTU TestTierRoutes/ChangesLeakNothing
KERNEL_routed := TestRouted/NATPaths TestRouted/DistributedFloatingIP TestRouted/HostsAreUnreachable TestRoutedPathMTU/VLAN100 \
	TestRoutedEvents/AgentRestart TestRoutedEvents/SwitchRestart
KERNEL_agent := TestConnections/List TestConnections/AgentRestart TestLiveTraffic/Attribution TestDNS/Dig TestDNS/OnlyPort53 \
	TestUplinkFailover/CarrierLoss TestHalfBrokenHosts/ConntrackFull TestConnectionLimit TestControllerFlood
KERNEL_PARTS := filter nat routed agent
KERNEL_STAGES := $(addprefix test-kernel-,$(KERNEL_PARTS))
# The packages with concurrent code.
RACE := ./internal/engine ./internal/health/probe ./internal/panics ./server/... ./nbdb ./internal/agent/... ./test/agent ./test/server
# These packages mostly wait. They start first, so that the others run meanwhile.
SLOW := ./test/faults/nb ./test/wire ./test/agent ./test/status ./test/fabric ./test/soak
# These packages use one core for a long time. If they started last, the other cores would be idle at the end.
SERIAL := ./test/oracle ./test/northd ./test/pipeline

# OVN=trixie, OVN=sid or OVN=experimental runs the tests on the OVN of that Debian suite, whatever its release, and needs root.
# OVN=25.03, OVN=26.03 or OVN=26.09 demands that release. By default the tests use the machine's OVN.
# The playbook installs the OVN of MAIN_OVN, so CI, test-all and the VM use that one.
OVN :=
MAIN_OVN := trixie
SUITE_25.03 := trixie
SUITE_26.03 := sid
SUITE_26.09 := experimental
SUITE = $(if $(OVN),$(or $(SUITE_$(OVN)),$(filter trixie sid experimental,$(OVN)),\
	$(error OVN=$(OVN): must be 25.03, 26.03, 26.09, trixie, sid or experimental)))
# with-ovn installs that OVN, prints its version, and selects it for the rest of the recipe's line.
with-ovn = $(if $(SUITE),[ $$UID = 0 ] || { echo 'make $@: OVN=$(OVN) needs root' >&2; exit 1; }; \
	'$(CURDIR)/hack/setup.sh' compat $(SUITE) $(filter-out $(SUITE),$(OVN)); export OVN_VPC_TEST_ROOT="$$OVN_VPC_CACHE/$(SUITE)";) \
	version=$$($${OVN_VPC_TEST_ROOT:+chroot "$$OVN_VPC_TEST_ROOT"} ovn-northd --version); \
	echo "== $@ on OVN $$(awk 'NR == 1 {print $$2}' <<<"$$version")";

# SEED=N, LONG=1 and SLOWDOWN=N apply to all test targets except test-readme: see test/support/testflag.
SEED := $(OVN_VPC_TEST_SEED)
LONG := $(OVN_VPC_TEST_LONG)
export OVN_VPC_TEST_SEED := $(SEED)
export OVN_VPC_TEST_LONG := $(LONG)
SLOWDOWN := $(OVN_VPC_TEST_SLOWDOWN)
export OVN_VPC_TEST_SLOWDOWN = $(SLOWDOWN)
# FULL=1 applies to `make test`, its three parts and test-compat-short. The other targets use the full level, except test-readme.
FULL := $(OVN_VPC_TEST_FULL)
export OVN_VPC_TEST_FULL := 1
test test-namespaces test-internal test-rest test-compat-short: export OVN_VPC_TEST_FULL := $(FULL)

# gotest runs `go test $(1)`. The tests share one build of the program, and
# `make lint` runs vet. The summary shows failed tests, and only counts skipped ones.
# GOGC=400 saves the tests about a sixth of their CPU time.
PROGRAM := $(CURDIR)/bin/ovn-vpc
gotest = $(with-ovn) GOGC=400 OVN_VPC_TEST_PROGRAM='$(PROGRAM)' '$(CURDIR)/bin/gotestsum' --format-hide-empty-pkg --hide-summary skipped \
	--jsonfile '$(CURDIR)/bin/$@.json' -- -count=1 -vet=off -timeout 2h -p $$(($$(nproc) + 1)) $(1)
# WITH_TOOLS lets a command find the programs of hack/install-tool.sh.
WITH_TOOLS = export PATH="$$PATH:$(CURDIR)/bin";
# VERSION is that of bin/ovn-vpc, without the v. Only a recipe that depends on build or build-program can use it.
VERSION = $(shell bin/ovn-vpc --version | sed -n '1s/^ovn-vpc v//p')

# help lists the targets that have a ## comment, under the headings that start with ##@.
.PHONY: help
help:
	@awk -F ':.*## ' '/^##@ / {printf "%s%s:\n", gap, substr($$0, 5); gap = "\n"} /^[a-z-]+:.*## / {printf "  make %-19s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

##@ Everyday

.PHONY: build
build: build-console ## build bin/ovn-vpc with the web console; installs Node.js if it is missing
	go build -o bin/ovn-vpc ./cmd/ovn-vpc

# build-program needs no Node.js. The program has the web console only if an earlier target has compiled it.
.PHONY: build-program
build-program:
	go build -o bin/ovn-vpc ./cmd/ovn-vpc

# The full level has the soak test, which Debian 12's OVN cannot run.
ifeq ($(shell id -u),0)
test: OVN := $(if $(filter 1,$(FULL) $(LONG)),$(MAIN_OVN))
docs: OVN := $(MAIN_OVN)
endif

.PHONY: test
test: prepare-tests ## run the tests (uses sudo unless run as root); FULL=1 adds the browser and the slower tests, OVN=25.03 selects that OVN (root)
ifeq ($(shell id -u),0)
	@$(call gotest,$(SLOW) $(SERIAL) ./...)
else
	@$(MAKE) --no-print-directory --keep-going -j1 test-namespaces test-internal test-rest
endif

# golangci-lint's cache has file paths. If two clones share it, one clone reports the findings that the other one excludes.
.PHONY: lint
lint: export GOLANGCI_LINT_CACHE := $(CURDIR)/bin/lint-cache
lint: bin/golangci-lint bin/actionlint lint-console lint-ansible ## run golangci-lint on both Go modules, actionlint, lint-console and lint-ansible
	bin/golangci-lint run
	cd $(PROVIDER) && go mod tidy -diff && '$(CURDIR)/bin/golangci-lint' run
	bin/actionlint .github/workflows/*.yml

.PHONY: docs
docs: setup ## regenerate the reference pages and the command output in the documentation
	go test ./cmd/ovn-vpc/cli -run '^TestDocs' -update
	$(with-ovn) go test ./test/docs -update

.PHONY: demo
demo: ## run two VPCs on hypervisors in network namespaces (uses sudo unless run as root)
	@hack/setup.sh demo
	go build -o bin/ovn-vpc ./cmd/ovn-vpc
	@go run -exec hack/as-root.sh ./hack/demo

.PHONY: console
console: setup-sandbox build ## serve the web console for a sandbox with an example; PORT=N sets the port
	@hack/console/run.sh '$(CURDIR)/bin'

.PHONY: clean
clean: ## remove the build results
	rm -rf bin dist site $(dir $(CONSOLE_ASSETS))

##@ More tests

# Below the full level, no test needs the web console, so Node.js is not installed.
.PHONY: prepare-tests
prepare-tests: setup bin/gotestsum $(if $(filter 1,$(FULL) $(LONG)),setup-full build-console)
	go build -o bin/ovn-vpc ./cmd/ovn-vpc

# These three stages together run the same packages as `make test`.
.PHONY: test-namespaces test-internal test-rest
test-namespaces: prepare-tests
	@hack/as-root.sh true # asks for the password once, before the tests start in parallel
	@$(call gotest,-exec "'$(CURDIR)/hack/as-root.sh'" $(SLOW) $$(go list ./... | grep -E '$(WIRE)'))
test-internal: prepare-tests
	@$(call gotest,$$(go list ./internal/... | grep -Ev '$(WIRE)'))
test-rest: prepare-tests
	@$(call gotest,$(SERIAL) $$(go list ./... | grep -Ev -e '$(WIRE)' -e '^$(MODULE)/internal/'))

DEBIAN := trixie

.PHONY: test-readme
test-readme: ## run make demo and make test in a throwaway minimal Debian 13, as a user with sudo; DEBIAN=bookworm selects Debian 12 (root)
	@[ $$UID = 0 ] || { echo 'make $@: needs root' >&2; exit 1; }
	@hack/setup.sh mmdebstrap
	@hack/test-readme.sh '$(DEBIAN)'

HOST_STAGES := test-hosts-cluster test-hosts-recovery test-hosts-upgrade test-hosts-rest

# An interrupted stage starts again, so each should take at most about an hour on two cores.
# fuzz is last, because it changes the source when it saves a failing input.
STAGES := lint docs-site test-namespaces test-internal test-rest test-readme test-race test-installed test-sid test-experimental \
	test-provider test-lab test-dist test-hosts-ovn $(HOST_STAGES) test-bench $(KERNEL_STAGES) test-soak fuzz

.PHONY: test-all
test-all: ## run or resume all stages in long mode, with a fixed seed; STAGES=... selects (root)
	@SEED='$(SEED)' OVN=$(MAIN_OVN) hack/test-all.sh $(STAGES)

# Each package searches on its own. With these few cases, no test demands that every outcome occurs.
MINUTES := 60
SEARCH_oracle := -cases 4
SEARCH_pipeline := -cases 8 -run TestPipelineAgreesWithOVN
SEARCH_northd := -cases 100 -run TestRandomChangesNeedNoRecompute
SEARCHES := search-oracle search-pipeline search-northd

.PHONY: search $(SEARCHES)
search: OVN := $(MAIN_OVN)
search: setup ## search for bugs: run the random tests with new seeds for MINUTES=60; OVN=26.03 selects that OVN (root)
	@$(with-ovn) $(MAKE) --no-print-directory --keep-going -j $(SEARCHES)
$(SEARCHES): search-%:
	@GOGC=400 hack/search.sh '$(MINUTES)' ./test/$* $(SEARCH_$*)

.PHONY: test-race
test-race: PROGRAM := $(CURDIR)/bin/race/ovn-vpc
test-race: SLOWDOWN := $(or $(SLOWDOWN),3)
test-race: setup bin/gotestsum ## run the race detector on the concurrent packages; RACE=./... for all (root)
	@export CGO_ENABLED=1 GOFLAGS=-race OVN_VPC_TEST_LONG=0 OVN_VPC_TEST_SEED=1; \
		go build -o '$(PROGRAM)' ./cmd/ovn-vpc; $(call gotest,$(RACE))

.PHONY: test-installed test-sid test-experimental test-compat-short
test-installed: override OVN :=
test-installed: prepare-tests setup-full ## run the version-dependent tests on the machine's OVN, which is 23.03 on Debian 12 (root)
	@$(call gotest,./test/agent $(COMPAT) ./translate/match ./nbdb)
	@$(call gotest,./test/cost -run TestCost/CommonChangesAreIncremental)

test-sid test-compat-short: override OVN := sid
test-experimental: override OVN := experimental
# One test mixes the releases.
test-sid test-compat-short: export OVN_VPC_TEST_OLDER_ROOTS := $(OVN_VPC_CACHE)/trixie
test-experimental: export OVN_VPC_TEST_OLDER_ROOTS := $(OVN_VPC_CACHE)/trixie:$(OVN_VPC_CACHE)/sid
test-sid: ## run the version-dependent tests on the OVN of Debian sid (root)
test-experimental: ## run the version-dependent tests on the OVN of Debian experimental (root)
test-sid test-experimental: prepare-tests setup-compat
	@$(call gotest,./test/agent $(COMPAT) ./translate/match ./nbdb ./test/cost)
	@$(call gotest,./internal/engine ./internal/drift ./internal/analysis -run 'Datapaths|PortLimit|TestExplain')

test-compat-short: prepare-tests setup-compat ## run the most version-dependent tests on the OVN of Debian sid (root)
	@$(call gotest,./test/wire ./test/northd ./test/pipeline -skip '^Test(DNS|RealGuests|Connections|TierRoutes|Peering)$$')

# run-in-vm runs the tests $(2) on the kernel datapath, with a deadline of $(1) minutes.
run-in-vm = hack/setup.sh kernel; $(with-ovn) set -f; hack/kernel/run.sh $(1) $(2)
test-kernel test-kernel-short $(KERNEL_STAGES): OVN := $(MAIN_OVN)

.PHONY: test-kernel
test-kernel: export OVN_VPC_TEST_LONG := 1
test-kernel: ## run the datapath-dependent tests on the kernel datapath in a qemu VM; RUN=TestWire/Fragments selects others (root)
	@$(call run-in-vm,240,$(if $(value RUN),'$(value RUN)',$(foreach part,$(KERNEL_PARTS),$(KERNEL_$(part)))))

.PHONY: test-kernel-short
test-kernel-short: ## run a subset of test-kernel (root)
	@$(call run-in-vm,15,TestWire/AcrossTiersNeedsBothACLs TestWire/RouterReplies TestWire/Fragments)

# These stages together run the same tests as `make test-kernel`.
.PHONY: $(KERNEL_STAGES)
$(KERNEL_STAGES): export OVN_VPC_TEST_LONG := 1
$(KERNEL_STAGES): test-kernel-%:
	@$(call run-in-vm,60,$(KERNEL_$*))

.PHONY: test-faults
test-faults: setup build bin/gotestsum ## run the fault injection tests; COUNT=N sets the number of faults (root)
	@$(call gotest,./test/audit/... ./test/faults/... $(if $(COUNT),-cases $(COUNT)))
	@grep -oE 'faults: [0-9]+ tried, [0-9]+ states checked, [0-9]+' bin/$@.json | \
		awk '{t += $$2; s += $$4; v += $$7} END {print "faults: " t " tried, " s " states checked, " v " violations"}'

.PHONY: test-soak
test-soak: OVN := $(MAIN_OVN)
test-soak: setup ## send packets on all kinds of path for an hour, and fail if any is lost (root)
	@$(with-ovn) go test -v -count=1 -vet=off -timeout 2h ./test/soak -real-time

.PHONY: test-provider test-provider-short
test-provider: ## test the OpenTofu provider in long mode, and check its reference pages; installs OpenTofu if it is missing
test-provider-short: ## run a subset of test-provider
test-provider: export OVN_VPC_TEST_LONG := 1
test-provider test-provider-short: export OVN_VPC_TEST_PROVIDER_DIR := $(CURDIR)/bin/provider
test-provider test-provider-short: setup-sandbox setup-tofu build provider bin/tfplugindocs bin/gotestsum
	@$(WITH_TOOLS) hack/provider-docs.sh check
	@cd $(PROVIDER); $(WITH_TOOLS) $(call gotest,./...)
	@$(WITH_TOOLS) $(call gotest,-tags provider ./test/conformance -run TestProviderAgreesWithApply)

.PHONY: test-lab
test-lab: ## start, test and stop the lab
	@trap 'hack/lab.sh down' EXIT; make lab-up; make lab-test

.PHONY: test-dist
test-dist: setup dist bin/gotestsum ## check the files in dist/, build them again, install the deb package and run the container image (root)
	@hack/setup.sh engine
	@# A short run shares the lab's base image, Debian 13. A long run installs the package on the oldest Debian.
	@$(with-ovn) env $(if $(filter 1,$(LONG)),LAB_DEBIAN=bookworm) hack/lab.sh with-docker \
		bin/gotestsum -- -count=1 -vet=off -timeout 30m -tags dist ./test/dist

.PHONY: test-hosts $(HOST_STAGES) test-hosts-ovn
test-hosts: ## follow the guides on Debian hosts with systemd, the playbook and libvirt; RUN=pattern selects tests (root)
test-hosts: HOST_TESTS = -run '$(value RUN)'
test-hosts: $(if $(value RUN),,test-hosts-ovn)
# These stages and test-hosts-ovn together run the same tests as `make test-hosts`.
test-hosts-cluster: HOST_TESTS = -run '^TestCluster$$'
test-hosts-recovery: HOST_TESTS = -run '^TestRecovery$$'
test-hosts-upgrade: HOST_TESTS = -run '^TestUpgrade$$'
test-hosts-rest: HOST_TESTS = -skip '^Test(Cluster|Recovery|Upgrade)$$'
test-hosts $(HOST_STAGES): deb ovn-debs
	@hack/setup.sh hosts
	go test -v -count=1 -vet=off -timeout 3h -tags hosts ./test/hosts $(HOST_TESTS)

test-hosts-ovn: override OVN := trixie
test-hosts-ovn: setup ovn-debs
	@$(with-ovn) go test -v -count=1 -vet=off -tags hosts ./test/wire -run '^TestFixedOVN'

# TestUpgrade starts from a cluster that this commit has installed.
OLD_COMMIT := a8b5fda9
test-hosts test-hosts-upgrade: export OVN_VPC_TEST_OLD_CLONE := $(CURDIR)/bin/release-$(OLD_COMMIT)
test-hosts test-hosts-upgrade: bin/release-$(OLD_COMMIT)

bin/release-%:
	rm -rf $@.partial
	git clone --quiet --no-checkout . $@.partial
	git -C $@.partial checkout --quiet --detach $*
	$(MAKE) -C $@.partial deb
	mkdir $@
	mv $(addprefix $@.partial/,ansible.cfg dist examples packaging) $@
	rm -rf $@.partial

.PHONY: lint-ansible
lint-ansible: ## check the playbook; installs ansible-lint if it is missing
	@command -v ansible-lint >/dev/null || hack/setup.sh lint
	cd packaging/ansible && LC_ALL=C.UTF-8 ansible-lint </dev/null 2>&1 | cat # Ansible refuses non-blocking descriptors

# go test -fuzz takes one target at a time.
FUZZ := model/manifest:FuzzLoad translate/match:FuzzParse internal/analysis/simulate:FuzzParseSummary internal/analysis:FuzzExplain server:FuzzCall \
	server:FuzzAllocatedBytes internal/agent/dns/resolver:FuzzHandle internal/agent/dns/resolver:FuzzRelay \
	internal/agent/openflow:FuzzReceive internal/agent/observe:FuzzParseHeader
FUZZTIME ?= 10s

.PHONY: fuzz
fuzz: ## fuzz the parsers, for FUZZTIME=10s each
	@failed=; for target in $(FUZZ); do \
		echo "== $$target"; \
		go test -vet=off -run '^$$' -fuzz "^$${target#*:}$$" -fuzztime $(FUZZTIME) "./$${target%:*}" || failed="$$failed $$target"; \
	done; [ -z "$$failed" ] || { echo "make fuzz: failed:$$failed" >&2; exit 1; }

##@ Benchmarks

SCALE ?= 1

.PHONY: bench
bench: OVN := $(MAIN_OVN)
bench: setup build ## measure the performance targets; CASE=apply,start selects, SCALE=0.1 shrinks, OVN=26.03 selects that OVN (root)
	@$(with-ovn) OVN_VPC_TEST_PROGRAM='$(PROGRAM)' go test ./hack/bench -vet=off -timeout 3h \
		-bench "Targets/($$(tr , '|' <<<'$(CASE)'))" -benchtime 1x -scale $(SCALE) -baseline '$(BASELINE)'

.PHONY: test-bench
test-bench: ## check at a small scale that the benchmark works (root)
	@$(MAKE) --no-print-directory bench SCALE=0.02

.PHONY: microbench
microbench: ## run the Go benchmarks of single packages
	go test -run '^$$' -bench . -benchmem $$(go list ./... | grep -v /hack/bench)

##@ Docker Compose lab

.PHONY: lab-up
lab-up: build-console ## start the Docker Compose lab
	@hack/setup.sh engine
	@hack/lab.sh up

.PHONY: lab-demo
lab-demo: ## run the demo in the lab
	@hack/lab.sh demo

.PHONY: lab-test
lab-test: build bin/gotestsum ## test the tutorial, a recreated VPC, a hypervisor restart and the demo in the lab
	@hack/lab.sh test

.PHONY: lab-down
lab-down: ## stop the lab and keep its databases
	@hack/lab.sh down

.PHONY: lab-purge
lab-purge: ## stop the lab and delete its volumes, image and private Docker engine
	@hack/lab.sh purge

.PHONY: screenshot
screenshot: setup-full lab-up ## start the lab, and update the README's screenshot of its console
	CHROMIUM=$$(command -v chromium) node test/console/screenshot.js docs/images/topology.png

##@ Web console, provider and generated files

# The server embeds the compiled web console. The list includes directories, so that deleting a file causes a rebuild.
$(CONSOLE_ASSETS): $(addprefix server/console/,$(NODE_MODULES) build.js tsconfig.json) $(shell find server/console/src ! -name '*.d.ts')
	cd server/console && node build.js

.PHONY: build-console
build-console: $(CONSOLE_ASSETS) ## only compile the web console

.PHONY: lint-console
lint-console: build-console ## generate the console's API types, and check its types and formatting
	@# The console ships with its server, so it can rely on the known values of a field.
	go run ./hack/openapi | sed s/x-extensible-enum/enum/g | (cd server/console && npx openapi-typescript -o src/openapi.d.ts)
	cd server/console && npm run --silent lint

.PHONY: provider
provider: build-program ## build the OpenTofu provider into bin/provider/
	go build -C $(PROVIDER) -ldflags '-X main.version=v$(VERSION)' -o '$(CURDIR)/bin/provider/' .

.PHONY: install-provider
install-provider: provider ## install the provider in ~/.terraform.d/plugins, where tofu init finds it
	@hack/install-provider.sh '$(VERSION)'

.PHONY: provider-docs
provider-docs: setup-tofu provider bin/tfplugindocs ## regenerate the reference pages of the OpenTofu provider
	@$(WITH_TOOLS) hack/provider-docs.sh update

.PHONY: docs-site
docs-site: ## build the documentation as a searchable site in site/, and check its links
	@hack/install-tool.sh mdbook
	@hack/install-tool.sh lychee
	rm -rf bin/book
	go run ./hack/docsite bin/book
	$(WITH_TOOLS) mdbook build hack/docsite
	$(WITH_TOOLS) lychee --offline --include-fragments --no-progress 'site/**/*.html'

.PHONY: generate
generate: ## regenerate the database models from nbdb/ovn-nb.ovsschema
	rm -f nbdb/*.gen.go
	go generate ./nbdb

##@ Releases

ARCHS := amd64 arm64
# The other platforms of the CLI. They have no agent and no sandbox.
CLIENTS := darwin_amd64 darwin_arm64 windows_amd64
IMAGE := ovn-vpc
# Release files take their version from Git, even if the user's settings turn that off.
deb dist image: export GOFLAGS := $(GOFLAGS) -buildvcs=auto

.PHONY: deb
deb: build-console bin/nfpm ## build only the Debian package for this machine into dist/
	@hack/dist.sh deb

ARCH :=

.PHONY: ovn-debs
ovn-debs: ## build Debian 13's OVN with security fixes into dist/ovn/, for the playbook; ARCH=arm64 selects (uses sudo unless run as root)
	@packaging/ovn/build.sh $(ARCH)

.PHONY: dist
dist: build bin/nfpm bin/cyclonedx-gomod ## build packages, archives, SBOMs and checksums into dist/; ARCHS=amd64 selects for Linux, CLIENTS= omits macOS and Windows
	@hack/setup.sh dist
	@hack/dist.sh $(addprefix linux_,$(ARCHS)) $(CLIENTS)

.PHONY: image
image: build-console ## build the server's container image with Docker; IMAGE=NAME:TAG names it
	GOOS=linux go build -ldflags '-s -w' -o bin/image/ovn-vpc ./cmd/ovn-vpc
	GOOS=linux hack/licenses.sh cmd/ovn-vpc bin/image
	chmod -R a+rX bin/image
	docker build -f packaging/Dockerfile -t '$(IMAGE)' bin/image

# An advisory of a test tool may have no fix for months, and harms no user.
.PHONY: audit
audit: bin/govulncheck ## fail on known vulnerabilities in what we ship, and report those of test and build tools
	@command -v npm >/dev/null || hack/setup.sh node
	@echo "== Test and build tools, which are only reported"; \
	bin/govulncheck ./hack/... ./test/... || true; \
	for dir in $(dir $(wildcard */*/package-lock.json)); do \
		echo "== npm audit in $$dir"; \
		npm audit --include=dev --prefix $$dir || true; \
	done
	@echo "== What we ship"; failed=; \
	bin/govulncheck ./cmd/ovn-vpc ./server/client || failed="$$failed ovn-vpc"; \
	bin/govulncheck -C $(PROVIDER) . || failed="$$failed provider"; \
	npm audit --omit=dev --prefix server/console || failed="$$failed console"; \
	[ -z "$$failed" ] || { echo "make audit: failed:$$failed" >&2; exit 1; }

##@ Setup (the other targets install what they need)

.PHONY: setup
setup: ## install OVN and the other Debian packages that make test needs (uses sudo unless run as root)
	@hack/setup.sh

.PHONY: setup-full
setup-full: test/openapi/$(NODE_MODULES) test/console/$(NODE_MODULES) ## also install Node.js, Chromium, nginx, promtool, FRR and the npm packages of the tests
	@hack/setup.sh full

.PHONY: setup-sandbox
setup-sandbox: ## install only the packages that ovn-vpc sandbox needs
	@hack/setup.sh sandbox

.PHONY: setup-compat
setup-compat: ## also unpack the OVN of Debian trixie and sid into OVN_VPC_CACHE (root)
	@hack/setup.sh compat

.PHONY: setup-tofu
setup-tofu: ## install OpenTofu as bin/tofu, unless tofu is on the PATH
	@hack/install-tool.sh tofu

%/$(NODE_MODULES): %/package-lock.json
	@command -v npm >/dev/null || hack/setup.sh node
	cd $* && npm ci --include=dev --ignore-scripts --no-audit --no-fund --no-update-notifier

bin/gotestsum: Makefile
	GOBIN='$(CURDIR)/bin' go install $(GOTESTSUM)

bin/golangci-lint: Makefile
	GOBIN='$(CURDIR)/bin' go install $(GOLANGCI_LINT)

bin/actionlint: Makefile
	GOBIN='$(CURDIR)/bin' go install $(ACTIONLINT)

bin/nfpm: Makefile
	GOBIN='$(CURDIR)/bin' go install $(NFPM)

bin/cyclonedx-gomod: Makefile
	GOBIN='$(CURDIR)/bin' go install $(CYCLONEDX_GOMOD)

bin/govulncheck: Makefile
	GOBIN='$(CURDIR)/bin' go install $(GOVULNCHECK)

bin/tfplugindocs: Makefile
	GOBIN='$(CURDIR)/bin' go install $(TFPLUGINDOCS)
