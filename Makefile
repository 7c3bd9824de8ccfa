# Chancery. `make run` and `make test` do everything on a fresh Debian or Ubuntu.
export GOTOOLCHAIN ?= auto
# The flags of what is released. The tag gives SQLite its index for substring searches.
export GOFLAGS ?= -trimpath -tags=sqlite_fts5
# A make within make must not add these again, because cached test results depend on PATH.
GO_FOLDERS := /usr/lib/go-1.24/bin:/usr/lib/go-1.23/bin:/usr/local/go/bin:
export PATH := $(GO_FOLDERS)$(subst $(GO_FOLDERS),,$(PATH))

VERSION := $(shell sh deploy/version.sh)
LDFLAGS = -buildid= -X main.version=$(or $(VERSION),$(error these sources have no version)) -X chancery/hsmstore/protocol.Build=$(VERSION)
PKGS    := ./...
GOLANGCI := bin/golangci-lint-v2.16.0/golangci-lint
STEPCA := bin/step-ca-v0.31.0/step-ca
GOVULNCHECK := bin/govulncheck-v1.11.0/govulncheck
ACTIONLINT := bin/actionlint-v1.7.12/actionlint
SBOM := bin/cyclonedx-gomod-v1.10.0/cyclonedx-gomod
NFPM := bin/nfpm-v2.48.0/nfpm

.PHONY: run build build-optimized build-server build-tools clients check check-style vulncheck released soak fuzz screenshots docs diagrams site hsmfault
.PHONY: faults faults-planted mutants quick test test-all test-area test-lane-1 test-lane-2 test-machine deps-lane-1 deps-lane-2
.PHONY: bench bench-all bench-peers bench-growth bench-ledger pgo deps-go deps-run deps-test deps-all install deb dist image
.PHONY: servers release compare-release test-release deps-release

# The CPU profile that guides the compiler. With it every package is compiled again, so only what is released has it.
PROFILE := cmd/chancery/release.pgo
PGO ?= $(PROFILE)

# Compiling is the largest part of a first make run or make test. So these targets optimize C less, write no debugging data and let the
# compiler collect garbage less often. They all have the same flags, and so share their compiled packages.
BUILDING := run build build-server build-tools
TESTING := faults faults-planted fuzz mutants quick test test-lane-1 test-lane-2 test-area check check-style released screenshots docs
$(BUILDING) $(TESTING): export CGO_CFLAGS = -O1
$(BUILDING) $(TESTING): export GOGC = 300
$(BUILDING) $(TESTING): QUICKLY = -trimpath -gcflags=all=-dwarf=false
$(BUILDING): export GOFLAGS = $(QUICKLY)
$(BUILDING): PGO = off
$(BUILDING): LDFLAGS += -w

# The failpoint tag lets tests kill a process between two steps, and shortens transport keys. It changes only the topmost packages.
$(TESTING): export GOFLAGS = $(QUICKLY) -tags=sqlite_fts5,failpoint

# The server starts as soon as it is built. The other programs follow beside it, at a lower priority.
run: deps-run build-server
	@nice $(MAKE) --no-print-directory -s build-tools &
	bin/chancery dev --dir ./data $(ARGS)

build: build-server build-tools

# The tags are given here so that no GOFLAGS can bring failpoint, with its short transport keys, into a release.
OUT := bin
BUILD_SERVER = go build -tags=sqlite_fts5 -pgo=$(PGO) -ldflags '$(LDFLAGS)' -o $(OUT)/chancery ./cmd/chancery
define BUILD_TOOLS
go build -tags= -ldflags '$(LDFLAGS)' -o $(OUT)/chancery-hsm ./cmd/chancery-hsm
go build -tags= -buildmode=c-shared -ldflags '$(LDFLAGS)' -o $(OUT)/chancery-awskms.so ./cmd/chancery-awskms
CGO_ENABLED=0 go build -ldflags '$(LDFLAGS)' -o $(OUT)/chancery-verify ./cmd/chancery-verify
CGO_ENABLED=0 go build -ldflags '$(LDFLAGS)' -o $(OUT)/chancery-sign ./cmd/chancery-sign
endef

build-server:
	$(BUILD_SERVER)

build-tools:
	$(BUILD_TOOLS)

# The same programs as they are released, for packages, make install and benchmarks.
build-optimized:
	$(BUILD_SERVER)
	$(BUILD_TOOLS)

# The server needs cgo, so each further architecture needs a cross compiler. Its programs go to bin/linux-ARCH.
SERVERS = $(shell go env GOHOSTARCH)
servers: deps-run build-optimized
	@for arch in $(filter-out $(shell go env GOHOSTARCH),$(SERVERS)); do \
		sh deploy/deps.sh cross-$$arch && GOARCH=$$arch CGO_ENABLED=1 CC=$$(sh deploy/triplet.sh $$arch)-gcc \
			$(MAKE) --no-print-directory build-optimized OUT=bin/linux-$$arch || exit; \
	done

# The programs for other machines, without cgo: chancery-sign, and for macOS and Windows also the command line and the verifier.
CLIENTS := linux-amd64 linux-arm64 darwin-amd64 darwin-arm64 windows-amd64 windows-arm64
clients: deps-go
	@LDFLAGS='$(LDFLAGS)' sh deploy/clients.sh $(CLIENTS)

# The tiers of tests, and the two lanes: test/tiers and test/kit/tier. Without PKGS, make quick takes what git shows as changed.
quick: deps-run
	@go run ./test/tiers quick $(if $(filter-out file,$(origin PKGS)),$(PKGS))

test: deps-test
	@go run ./test/tiers test

# Each step runs even if an earlier one fails.
test-all:
	@$(MAKE) --no-print-directory -k check-style test test-lane-1 test-lane-2

# Programs that Debian lacks come from conda-forge, through micromamba; without it their tests run only where the programs are in PATH.
deps-lane-1: deps-all bin/foreign bin/foreign-pq bin/foreign-pdfa
deps-lane-2: deps-lane-1 $(ACTIONLINT) bin/node bin/foreign-kms bin/foreign-deploy bin/foreign-java bin/foreign-dotnet bin/debian-testing bin/test-base.tar
deps-lane-2: bin/foreign-moto bin/foreign-caddy bin/debian-clients bin/wine

# The real paths are the same in every checkout, so cached results that depend on PATH are shared.
LANE_1_PATH = $$PATH:$$(readlink -m bin/foreign/bin)
LANE_2_PATH = $(LANE_1_PATH):$$(readlink -m bin/foreign-kms/bin):$$(readlink -m bin/foreign-deploy/bin)

test-lane-1: deps-lane-1
	@PATH="$(LANE_1_PATH)" go run ./test/tiers lane-1

test-lane-2: deps-lane-2
	@PATH="$(LANE_2_PATH)" go run ./test/tiers lane-2

# The end-to-end tests of one or more areas of test/tiers/areas.txt. Without AREA it lists them, and installs nothing.
test-area: $(if $(AREA),deps-lane-2,deps-go)
	@PATH="$(LANE_2_PATH)" go run ./test/tiers area $(AREA)

# Makes SAMPLE small changes (0 for all) of some KINDS to PKGS, one at a time, and lists those that the tests do not notice.
mutants: SEED := $(shell date +%s)
mutants: deps-lane-1
	@PATH="$(LANE_1_PATH)" go run ./test/mutants -seed $(SEED) -sample $(or $(SAMPLE),100) -kinds '$(KINDS)' -run '$(RUN)' \
		$(if $(filter-out file,$(origin PKGS)),$(PKGS))

check-style: deps-run
	@go run ./test/tiers style

# With -trimpath all checkouts share one build cache, yet the files that cgo generates hold the full path of their source, and the linter
# opens it. A compiler flag that has no effect in a module, -D, gives this checkout its own cache entries for the packages with cgo.
CHECKOUT = $(firstword $(shell pwd -P | cksum))
CGO_APART = $$(go list -f '{{if .CgoFiles}}"-gcflags={{.ImportPath}}=-dwarf=false -D=$(CHECKOUT)"{{end}}' $(PKGS))
check: check-style $(GOLANGCI) $(ACTIONLINT)
	go mod verify
	GOFLAGS="$$GOFLAGS $(CGO_APART)" $(GOLANGCI) run $(PKGS)
	$(ACTIONLINT) .github/workflows/*.yml
	@$(MAKE) --no-print-directory vulncheck

# The tool ignores the tags in GOFLAGS. With this one it sees what is released, and after the linter it finds SQLite compiled.
vulncheck: $(GOVULNCHECK)
	sh deploy/vulncheck.sh $(GOVULNCHECK) -tags=sqlite_fts5 $(PKGS)

# Tools are kept in the user's cache folder, which all checkouts share. bin/ has links to them.
INSTALL = @sh deploy/tool.sh go $@
CONDA = @sh deploy/tool.sh conda $@
bin/golangci-lint-%/golangci-lint: go.mod | deps-go
	$(INSTALL) github.com/golangci/golangci-lint/v2/cmd/golangci-lint@$*
bin/govulncheck-%/govulncheck: go.mod | deps-go
	$(INSTALL) golang.org/x/vuln/cmd/govulncheck@$*
bin/actionlint-%/actionlint: | deps-go
	$(INSTALL) github.com/rhysd/actionlint/cmd/actionlint@$*
bin/cyclonedx-gomod-%/cyclonedx-gomod: go.mod | deps-go
	$(INSTALL) github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@$*
bin/nfpm-%/nfpm: go.mod | deps-go
	$(INSTALL) github.com/goreleaser/nfpm/v2/cmd/nfpm@$*

# What this version has and leaves behind, for the tests of all later ones: test/released/README.md.
released: deps-test
	CHANCERY_RELEASE=$$(git rev-parse --short=7 HEAD) go test -count=1 -timeout 30m -run 'TestDocsKeepReleasedNames|TestRecordRelease' ./test/released ./test/interop

# The figures of docs/reference/performance.md, beside step-ca and Vault.
bench bench-all bench-peers: export PATH := $(PATH):$(CURDIR)/bin/foreign-kms/bin
bench bench-all bench-peers bench-growth bench-ledger pgo: export CHANCERY_PROGRAM = $(CURDIR)/bin/chancery
bench: bench-peers bin/foreign bin/foreign-pq
	go test ./test/bench -v -run '^$$' -bench 'HSMLimit|MassRevocation|Distance' -benchtime 1x -timeout 30m
	go test ./test/bench -run '^$$' -bench 'Limits|Signing$$|SignFile|SignRelease|Encryption|OCSP|Devices|PostQuantum|AgentAES' -benchtime 3s -timeout 30m

# Every part, as ratios to its limit and with its goal: docs/developing/testing.md#benchmarks.
bench-all: bench-peers bin/foreign bin/foreign-pq
	@mkdir -p bin
	go test -run '^$$' -bench . -skip 'Pages|Peers|Backups|HSMLimit|MassRevocation|Protect|Evidence|Growth|Nodes|LedgerLimit|Distance|Builds' -benchtime 2s -timeout 30m ./hsmstore ./ca/... ./audit ./test/bench | tee bin/bench.txt
	go test -run '^$$' -bench Pages -benchtime 1x -timeout 60m ./test/bench | tee -a bin/bench.txt
	go test -short -run '^$$' -bench Search -benchtime 1s -timeout 30m ./dbstore | tee -a bin/bench.txt
	go run ./test/ratios bin/bench.txt

# One load against Chancery and step-ca or Vault, in turns. ARGS='-rounds 5 -turn 10s' measures for longer.
bench-peers: deps-all build-optimized $(STEPCA) bin/foreign-kms
	CHANCERY_STEP_CA=$(CURDIR)/$(STEPCA) go test ./test/bench -v -run '^$$' -bench Peers -benchtime 1x -timeout 60m $(ARGS)

# The same load beside a million certificates, and on one, two and four nodes.
bench-growth: deps-test build-optimized
	go test ./test/bench -v -run '^$$' -bench 'Growth|Nodes' -benchtime 1x -timeout 90m $(ARGS)

# Where one ledger on PostgreSQL ends, without clients and HSMs.
bench-ledger: deps-test build-optimized
	go test ./test/bench -v -run '^$$' -bench LedgerLimit -benchtime 1x -timeout 60m $(ARGS)

# Records $(PROFILE) again.
pgo: PGO = off
pgo: deps-test build-optimized
	go test ./test/bench -v -run '^$$' -bench ReleaseProfile -benchtime 1x -pgo-profile -rounds 1 -turn 15s

bin/step-ca-%/step-ca:
	@sh deploy/deps.sh peers
	$(INSTALL) github.com/smallstep/certificates/cmd/step-ca@$*

# Other tests have fixed seeds; each soak draws a new one, which failures print.
soak: export CHANCERY_SEED ?= $(shell date +%s)
soak: deps-all
	CHANCERY_ALL=1 go test -count=1 -timeout 30m -v -run VerifiersAgree ./ca
	CHANCERY_ALL=1 go test -count=1 -timeout 60m -v -run ACMEStateMachine ./dbstore
	CHANCERY_ALL=1 go test -count=1 -timeout 30m -v -run 'LargeFiles|IdleCA' ./test/e2e
	CHANCERY_ALL=1 go test -count=1 -timeout 60m -v -run Attack_CFG_14 ./test/interop
	CHANCERY_ORDERS=100000 go test -count=1 -timeout 80m -v -run ArchiveLevelsOff ./test/e2e
	CHANCERY_KILLS=2500 CHANCERY_RACE=1 go test -count=1 -timeout 80m -v -run 'Crash' ./test/e2e

# Every fuzz target for FUZZTIME, one on each core. PKGS and RUN, a pattern for names, choose some. RESUME=1 passes over those that passed.
FUZZTIME ?= 30s
fuzz: deps-all
	@go run ./test/fuzz -time $(FUZZTIME) -run '$(RUN)' $(if $(RESUME),-resume) $(PKGS)
# The search for faults: docs/developing/testing.md. It continues until it has reached FAULTS, POWER_CUTS and DURATION.
faults: SEED := $(shell date +%s)
faults: deps-test
	go test -count=1 -timeout 0 -v -run TestSearch ./test/faults -seed $(SEED) -nodes $(or $(NODES),0) -users $(or $(USERS),2) \
		-faults $(or $(FAULTS),0) -power-cuts $(or $(POWER_CUTS),0) -duration $(or $(DURATION),0s)

# The search must find each fault of test/faults/planted.
faults-planted: deps-test
	go test -count=1 -timeout 0 -v -run TestPlanted ./test/faults -planted -seed $(or $(SEED),1)

# The OpenAPI document and the generated pages of docs/reference. One package at a time, as three of them write to the index.
docs: deps-run
	CHANCERY_WRITE_DOCS=1 go test -count=1 -p 1 -run TestDocsGenerated \
		./web ./test/structure ./cmd/chancery ./cmd/chancery-sign ./cmd/chancery-verify

# The manual as a static web site, as the server has it at /docs.
site: build-server
	rm -rf dist/site
	bin/chancery docs --site dist/site

# The diagrams of the manual. The SVG files are committed, so that only their authors need Graphviz.
diagrams: $(patsubst %.dot,%.svg,$(wildcard docs/diagrams/*.dot))

docs/diagrams/%.svg: docs/diagrams/%.dot
	dot -Tsvg -Gbgcolor=white -Gpad=0.2 -Gfontname=Helvetica -Gfontsize=12 -Gcolor=gray60 -Gstyle=rounded \
		-Nfontname=Helvetica -Nfontsize=12 -Nshape=box -Nstyle=rounded,filled -Nfillcolor=aliceblue -Ncolor=steelblue \
		-Efontname=Helvetica -Efontsize=11 -Ecolor=gray40 -o $@ $<

# Every page of the console, in both themes, both languages, wide and narrow.
screenshots:
	@sh deploy/deps.sh screenshots
	@mkdir -p docs/screenshots
	CONSOLE_SHOTS=$(CURDIR)/docs/screenshots go test -count=1 -run TestScreenshots ./test/e2e

# The PKCS#11 module that plays a failing HSM; the tests build their own copy.
hsmfault:
	@mkdir -p bin
	gcc -std=gnu11 -O2 -g -Wall -Wextra -Werror -fPIC -shared -fvisibility=hidden -Wl,-z,nodelete,-z,defs \
		-I "$$(go list -m -f '{{.Dir}}' github.com/miekg/pkcs11)" -o bin/hsmfault.so test/fake/hsmfault/module.c -ldl -lpthread

deps-go:
	@sh deploy/deps.sh go

deps-run:
	@sh deploy/deps.sh run

deps-test:
	@sh deploy/deps.sh test

deps-all:
	@sh deploy/deps.sh all

deps-release:
	@sh deploy/deps.sh release

# These always run, so that a link follows a change of version.
.PHONY: bin/foreign bin/foreign-kms bin/foreign-deploy bin/foreign-pq bin/foreign-dotnet bin/foreign-java bin/foreign-pdfa bin/foreign-caddy
.PHONY: bin/foreign-moto
bin/foreign:
	$(CONDA) cosign=3.0.4 traefik=3.7.1 p11-kit=0.26.4 nss=3.118

# Programs that use the server as their KMS, or as Vault. Vault is under the BUSL; only tests and benchmarks run it.
KMS_PROGRAMS := awscli=2.36.47 opentofu=1.11.5 kubernetes-server=1.34.3 etcd=3.4.16 seaweedfs=4.18 vault=2.0.1 \
	kubernetes-client=1.34.3 terraform-provider-vault=5.9.0
bin/foreign-kms:
	$(CONDA) $(KMS_PROGRAMS)

# It plays AWS KMS, for test/fake/fakekms.
bin/foreign-moto:
	$(CONDA) moto=5.1.22 flask flask-cors

DEPLOY_PROGRAMS := kubernetes-helm=4.2.0 docker-compose=5.5.1
bin/foreign-deploy:
	$(CONDA) $(DEPLOY_PROGRAMS)

# An OpenSSL with ML-DSA, for test/fake/pqhsm. It stays out of PATH, as other tests need Debian's. Version 4 has a soname of its own,
# so it can share a process with the libcrypto.so.3 of SoftHSM.
bin/foreign-pq:
	$(CONDA) openssl=4.0.1

# NuGet's own verifier. It stays out of PATH: the test runs a copy that trusts the test's root.
bin/foreign-dotnet:
	$(CONDA) dotnet-sdk=10.0.401

# A Java whose AES-GCM gets through p11-kit. It stays out of PATH, as other tests need Debian's.
bin/foreign-java:
	$(CONDA) openjdk=25.0.2

# The validator of PDF/A. It brings a Java along, so it stays out of PATH too.
bin/foreign-pdfa:
	$(CONDA) verapdf=1.31.79

# The newest ACME clients. They stay out of PATH, as the tests run Debian's older versions too.
bin/foreign-caddy:
	$(CONDA) caddy=2.11.2

bin/debian-clients: | deps-all
	@sh deploy/debian-testing.sh $@ certbot lego

# Modules of others that have ML-DSA, which no stable release has yet. Delete the folder to get newer versions.
bin/debian-testing: | deps-all
	@sh deploy/debian-testing.sh $@ opencryptoki libnss3 libnss3-tools

# Go's programs need a newer Wine than Debian 12 has, and Debian testing does not always have Wine.
bin/wine: | deps-all
	@SUITE=trixie sh deploy/debian-testing.sh $@ wine64

# The tests' base of the image is made once. Only root can run them.
bin/test-base.tar: deploy/image/base.sh | deps-all
	@[ "$$(id -u)" != 0 ] || sh deploy/image/base.sh $@

bin/node: | deps-all
	@if command -v npm >/dev/null && node -e 'process.exit(+(parseInt(process.versions.node) < 26))'; then \
		mkdir -p $@ && cp test/interop/testdata/encryption/package*.json $@ && (cd $@ && npm ci --silent --ignore-scripts --no-audit) || { rm -rf $@; exit 1; }; \
	else echo "no npm with Node.js 26: the test with the AWS Encryption SDK is skipped"; fi

# Installs programs, manual pages, completions and the systemd units: make install PREFIX=~/.local
PREFIX ?= /usr/local
install: deps-run build-optimized
	@sh deploy/install.sh "$(PREFIX)" "$(DESTDIR)"

# The manual's way to a CA for production, in fresh machines with systemd. Needs root.
test-machine: bin/chancery-0.4.0.deb
	@$(MAKE) --no-print-directory release RELEASE_URL=http://localhost:8000 RELEASE_IMAGES= \
		RELEASE_SERVERS=$$(go env GOHOSTARCH) CLIENTS=linux-amd64
	@apt-get install -y -qq --no-install-recommends debootstrap systemd-container python3 >/dev/null
	test/machine/run.sh bookworm postgres
	test/machine/run.sh trixie sqlite
	test/machine/run.sh bookworm sqlite archive
	test/machine/run.sh bookworm sqlite $<

bin/chancery-0.4.0.deb: | deps-run
	rm -rf bin/0.4.0 && git clone --quiet --no-checkout . bin/0.4.0 && git -C bin/0.4.0 checkout --quiet a9a34294
	$(MAKE) -C bin/0.4.0 deb PGO=off
	mv bin/0.4.0/bin/chancery.deb $@ && rm -rf bin/0.4.0

# TestRelease with all platforms and the images, which the second lane leaves out.
test-release: deps-lane-2
	PATH="$(LANE_2_PATH)" CHANCERY_WHOLE_RELEASE=1 go test -count=1 -timeout 0 -run 'TestRelease$$' ./test/interop
	@$(MAKE) --no-print-directory test-machine

deb dist image release: export SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || date +%s)
deb: deps-run build-optimized $(NFPM)
	@sh deploy/package/build.sh $(NFPM) chancery $$(go env GOHOSTARCH) bin bin/chancery.deb

# The image of the Dockerfile, without Docker or a registry. Its base is made each time, to have Debian's latest fixes.
image: deb
	@sh deploy/deps.sh image
	sh deploy/image/base.sh bin/base.tar
	sh deploy/image/build.sh bin/base.tar bin/chancery.deb bin/chancery-image.tar

# Unsigned packages, archives, bills of materials and checksums, in dist/.
dist: deb servers clients $(SBOM)
	@sh deploy/deps.sh dist
	@sh deploy/dist.sh $(VERSION) $(SBOM) $(NFPM) '$(SERVERS)' $(CLIENTS)

# The signed release, as a web site in dist/release: docs/developing/releasing.md. Both builders must use the same compiler.
RELEASE_SERVERS := amd64 arm64
RELEASE_IMAGES = $(RELEASE_SERVERS)
release: export GOTOOLCHAIN = $(shell sed -n 's/^toolchain //p' go.mod)
release: export RELEASE_URL := $(patsubst %/,%,$(or $(RELEASE_URL),http://localhost:8000))
release: deps-release
	@sh deploy/release/check.sh
	@$(MAKE) --no-print-directory dist SERVERS='$(RELEASE_SERVERS)'
	@[ -z '$(RELEASE_IMAGES)' ] || sh deploy/image/multiarch.sh dist/chancery_$(VERSION)_image.tar $(RELEASE_IMAGES)
	@sh deploy/release/release.sh $(VERSION) dist dist/release

# For the second builder, after the first has published.
compare-release:
	@sh deploy/release/compare.sh dist/release '$(or $(RELEASE_URL),$(error set RELEASE_URL to the address of the release))'
