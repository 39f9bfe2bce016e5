# Most targets need only Go. `race` also needs gcc, RDMA=1 libibverbs-dev, `dist` GNU tar and dpkg-deb,
# `test-install` and `test-compat` git, and the container targets Docker.
GO      ?= go
VERSION ?= $(shell sed -n 's/^var Release = "\(.*\)"/\1/p' internal/version/release.go)
COMMIT  ?= $(shell git rev-parse HEAD 2>/dev/null)
PREFIX  ?= /usr/local
ARCHES  ?= amd64 arm64
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || echo 0)
LDFLAGS_GO = -ldflags "-s -w -X strake/internal/version.Release=$(VERSION) -X strake/ctl.Commit=$(COMMIT)"
BUILD   = CGO_ENABLED=0 $(GO) build -trimpath $(LDFLAGS_GO)
# The RDMA binary links libibverbs statically. Names, users and zstd stay in Go, as in the default one.
RDMA_TAGS  = strake_rdma,netgo,osusergo,pebblegozstd
BUILD_RDMA = CGO_ENABLED=1 $(GO) build -trimpath -tags $(RDMA_TAGS) $(LDFLAGS_GO)
HAS_VERBS  = pkg-config --static --exists libibverbs 2>/dev/null && command -v gcc >/dev/null
NO_VERBS   = the RDMA binary needs: apt-get install gcc pkgconf libibverbs-dev
BINARY     = bin/strake$(if $(filter 1,$(RDMA)),-rdma)
# RDMA=dynamic links the machine's libibverbs, which can load a vendor's driver. Packages and images lack that library.
ifeq ($(RDMA),dynamic)
RDMA_TAGS := $(RDMA_TAGS),strake_rdma_dynamic
HAS_VERBS  = pkg-config --exists libibverbs 2>/dev/null && command -v gcc >/dev/null
BINARY     = bin/strake-rdma-dynamic
ifneq ($(filter dist wheel image image-csi images images-% push-images,$(MAKECMDGOALS)),)
$(error RDMA=dynamic is only for the targets build and install)
endif
endif
HOST_ARCH  = $(shell $(GO) env GOHOSTARCH)
# These take an architecture. For another one than the machine's, C needs Debian's cross tools.
FOR_ARCH    = GOOS=linux GOARCH=$1 GOAMD64=v1 GOARM64=v8.0
CROSS       = $(if $(filter $(HOST_ARCH),$1),,$(subst amd64,x86_64,$(subst arm64,aarch64,$1))-linux-gnu-)
CROSS_TOOLS = $(if $(CROSS),CC=$(CROSS)gcc PKG_CONFIG=$(CROSS)pkg-config)
VERBS_FOR   = $(CROSS)pkg-config --static --exists libibverbs 2>/dev/null && command -v $(CROSS)gcc >/dev/null
NO_VERBS_FOR = $(if $(CROSS),the RDMA binary for $1 needs: apt-get install crossbuild-essential-$1 pkgconf:$1 libibverbs-dev:$1,$(NO_VERBS))
GENERATE = CGO_ENABLED=0 $(GO) run -trimpath ./ctl/generate
# Generates man pages, completions and licence notices into $share for the command that follows.
# The directory is temporary so that `sudo make install` leaves none that root owns.
WITH_SHARE = share=$$(mktemp -d) && trap 'rm -rf "$$share"' EXIT && export SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) && \
  TZ=UTC GOOS= GOARCH= $(GENERATE) -share "$$share" && \
  mkdir -p "$$share/doc/strake" && GO=$(GO) deploy/package/notices.sh >"$$share/doc/strake/THIRD_PARTY_NOTICES" &&
# Every target compiles with the flags of the released binary, so they share a build cache.
export CGO_ENABLED = 0
export GOFLAGS += -trimpath
# By default the race detector maps fresh shadow memory for each large buffer, and sleeps at exit.
export GORACE ?= clear_shadow_mmap_threshold=16777216 atexit_sleep_ms=0
# The packages whose tests start strake processes, and wait on real time.
PROCESS_TESTS = strake/e2e strake/e2e/quickstart strake/ctl/bench%
# The packages with slow tests and no concurrency, in which the race detector can find nothing.
SEQUENTIAL    = $(addprefix strake/,chunkd/sched/mclock e2e/model e2e/mountmodel e2e/spacemodel e2e/sim% internal/tidy% meta/placement meta/repair/reconcile meta/state% \
  $(addprefix client/internal/,extent reader/read takeover/recovery writer/write))
ALL_PACKAGES  = $(shell $(GO) list ./...)
TEST_PACKAGES = $(filter-out $(PROCESS_TESTS),$(ALL_PACKAGES))
# The packages that `make test` leaves to `make test ALL=1`, which CI always runs. Most start a cell
# for each test, and take seconds even to link. `make test-times` helps to choose them.
SLOW_PACKAGES = $(filter-out strake/ctl/cli,$(filter $(SLOW_PATTERNS),$(TEST_PACKAGES)))
SLOW_PATTERNS = $(addprefix strake/,e2e/% ctl $(addprefix ctl/internal/,commands/% console csi% devcell doctor replay slurm) \
  $(addprefix client/,agent archive% checkpoint dataset/mount dataset/s3input export/% metrics stats))
# Of the packages that remain, client, client/dataset and client/filesys test whole cells.
CHOSEN_PACKAGES = $(filter-out $(if $(filter 1,$(ALL)),,$(SLOW_PACKAGES)),$(TEST_PACKAGES))
# $(call WITH_TESTS_THAT_USE,PATTERN) lists the packages whose test files match a regular expression.
WITH_TESTS_THAT_USE = $(shell grep -rlE --include='*_test.go' '$(1)' . | sed 's,^\.,strake,; s,/[^/]*$$,,')
# The packages in which -short leaves out a test or makes it smaller.
LONG_PACKAGES = $(filter $(call WITH_TESTS_THAT_USE,skiptest\.Long|testing\.Short|etcdtest\.Start),$(TEST_PACKAGES))
TESTED_PACKAGES = $(shell $(GO) list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...)
RACE_PACKAGES   = $(if $(ONLY),$(addprefix strake/,$(ONLY)),$(filter-out $(PROCESS_TESTS) $(SEQUENTIAL),$(TESTED_PACKAGES)))
# In Go 1.26, the race detector can crash if two threads run timers of one synctest bubble at once. A timer
# of zero duration is enough for that, so every package whose tests use a bubble gets one processor.
RACE_ON_ONE     = $(filter $(call WITH_TESTS_THAT_USE,testing/synctest),$(RACE_PACKAGES))
RACE_ON_ALL     = $(filter-out $(RACE_ON_ONE),$(RACE_PACKAGES))
RACE_TEST   = CGO_ENABLED=1 $(GO) test -vet=off -race -short -timeout 50m
FAULTS_TEST = cd e2e/faults && $(GO) test -vet=off -tags faults -ldflags=-checklinkname=0 -timeout 0
SECONDS ?= 20
SEEDS   ?= 1000
IMAGE_TAG = $(shell echo '$(VERSION)' | tr -c 'a-zA-Z0-9_.\n-' -)
COMPOSE   = $(shell docker compose version >/dev/null 2>&1 && echo docker compose || echo docker-compose) -p strake -f deploy/compose/compose.yaml

# Every target that `make help` lists is phony.
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.* \x23\x23 .*/\1/p' Makefile)

##@ Build

build: ## the static binary bin/strake; with RDMA=1, bin/strake-rdma; with RDMA=dynamic, bin/strake-rdma-dynamic
ifneq ($(filter 1 dynamic,$(RDMA)),)
	@$(HAS_VERBS) || { echo "$(NO_VERBS)" >&2; exit 1; }
	$(BUILD_RDMA) -o $(BINARY) ./cmd/strake
else
	$(BUILD) -o $(BINARY) ./cmd/strake
endif

install: build ## binary, systemd units, man pages and completions: [PREFIX=/usr/local] [DESTDIR=dir] [RDMA=1]
	$(WITH_SHARE) deploy/package/install.sh $(BINARY) "$$share" "$(PREFIX)" "$(DESTDIR)"

dist: ## reproducible tar.gz and .deb packages in dist/, and strake-rdma where its C tools are installed: [ARCHES="amd64 arm64"] [RDMA=0]
	@command -v dpkg-deb >/dev/null || { echo "make dist: dpkg-deb not found: install the dpkg package" >&2; exit 1; }
	rm -f $(ARCHES:%=bin/linux-%/strake-rdma)
	@$(MAKE) --no-print-directory $(ARCHES:%=bin/linux-%/strake) $(if $(filter 0,$(RDMA)),,$(ARCHES:%=optional-rdma-%))
	$(WITH_SHARE) deploy/package/dist.sh "$(VERSION)" "$$share" $(ARCHES)

# RDMA=1 requires it only for the machine's own architecture.
optional-rdma-%:
	@if $(call VERBS_FOR,$*); then $(MAKE) --no-print-directory bin/linux-$*/strake-rdma; else \
	  echo "make dist: leaving out strake-rdma; $(call NO_VERBS_FOR,$*)" >&2; [ "$(RDMA) $*" != "1 $(HOST_ARCH)" ]; fi

capi: ## the C library in bin/capi
	$(MAKE) -C client/capi

wheel: build ## the Python wheel, with the binary in it, in dist/: [RDMA=1]
	STRAKE_BIN=$(BINARY) STRAKE_VERSION="$(VERSION)" python3 client/python/build_backend.py dist

# Go knows best whether these are current.
.PHONY: always
.PRECIOUS: bin/linux-%/strake bin/linux-%/strake-rdma
bin/linux-%/strake: always
	$(call FOR_ARCH,$*) $(BUILD) -buildvcs=false -o $@ ./cmd/strake

bin/linux-%/strake-rdma: always
	@$(call VERBS_FOR,$*) || { echo "$(call NO_VERBS_FOR,$*)" >&2; exit 1; }
	$(call FOR_ARCH,$*) $(call CROSS_TOOLS,$*) $(BUILD_RDMA) -buildvcs=false -o $@ ./cmd/strake

image: build bin/etcd bin/etcdctl ## the container images strake and strake-etcd: [RDMA=1]
	rm -rf bin/image && mkdir -p bin/image/empty && cp $(BINARY) bin/image/strake && cp bin/etcd bin/etcdctl bin/image
	docker build -q -t strake:$(IMAGE_TAG) -t strake:latest -f deploy/image/Dockerfile bin/image
	docker build -q -t strake-etcd:latest -f deploy/etcd/Dockerfile bin/image

image-csi: build ## the container image strake-csi, for the CSI node plugin and launcher: [RDMA=1]
	rm -rf bin/image-csi && mkdir -p bin/image-csi && cp $(BINARY) bin/image-csi/strake
	docker build -q -t strake-csi:$(IMAGE_TAG) -t strake-csi:latest -f deploy/kubernetes/csi/Dockerfile bin/image-csi

images: $(addprefix images-,$(ARCHES)) ## strake and strake-csi for each architecture, with the tags VERSION-ARCH: [ARCHES="amd64 arm64"] [RDMA=1]

images-%: bin/linux-%/$(notdir $(BINARY))
	rm -rf bin/image-$* && mkdir -p bin/image-$*/empty && cp $< bin/image-$*/strake
	docker build -q --platform linux/$* -t strake:$(IMAGE_TAG)-$* -f deploy/image/Dockerfile bin/image-$*
	docker build -q --platform linux/$* -t strake-csi:$(IMAGE_TAG)-$* -f deploy/kubernetes/csi/Dockerfile bin/image-$*

push-images: $(if $(REGISTRY),images) ## push those, and the tag VERSION that serves all architectures: REGISTRY=host/path
	$(if $(REGISTRY),,$(error give the registry, as in: make push-images REGISTRY=registry.example.com))
	set -e; for image in strake:$(IMAGE_TAG) strake-csi:$(IMAGE_TAG); do \
	  for arch in $(ARCHES); do docker tag $$image-$$arch $(REGISTRY)/$$image-$$arch; docker push $(REGISTRY)/$$image-$$arch; done; \
	  docker buildx imagetools create -t $(REGISTRY)/$$image $(addprefix $(REGISTRY)/$$image-,$(ARCHES)); done

chart: ## copy the Kubernetes manifests into the Helm chart
	rm -rf deploy/helm/strake/base && mkdir -p deploy/helm/strake/base/csi
	cp deploy/kubernetes/*.yaml deploy/kubernetes/*.sh deploy/helm/strake/base
	cp deploy/kubernetes/csi/*.yaml deploy/helm/strake/base/csi

bin/etcd: deploy/etcd/go.mod deploy/etcd/go.sum
	mkdir -p bin && cp "$$(CGO_ENABLED=0 $(GO) -C deploy/etcd tool -n server)" $@

bin/etcdctl: deploy/etcd/go.mod deploy/etcd/go.sum
	mkdir -p bin && cp "$$(CGO_ENABLED=0 $(GO) -C deploy/etcd tool -n etcdctl)" $@

clean: ## remove bin and dist
	rm -rf bin dist

help: ## this list
	@sed -n 's/^##@ \(.*\)/\n\1/p; s/^\([a-z0-9-]*\):.* ## /  \1\t/p' Makefile | expand -t 20

##@ Try

demo: build ## the main job, end to end, with servers and a writer killed
	$(GO) run ./e2e/demo

run: build ## the demo's cell, left up until Ctrl-C
	$(GO) run ./e2e/demo -run

up: image ## a cell in containers: etcd, 3 metadata servers, 8 chunk servers
	$(COMPOSE) up -d
	@for i in $$(seq 120); do \
	  docker exec strake-meta-1 /strake status -o json 2>/dev/null | grep -q '"servers_up": 8' && break; \
	  [ $$i -lt 120 ] || { echo "the cell is not up after a minute" >&2; exit 1; }; sleep 0.5; done
	docker exec strake-meta-1 /strake status

down: ## remove that cell and its data
	$(COMPOSE) down -v

##@ Develop

test: ## the unit tests, and the Go library against whole cells; ALL=1 adds the commands, mounts and simulations
	@echo "make test: this takes about 2 minutes on two cores. The first run also compiles strake and its tests, which takes longer."
	@$(MAKE) --no-print-directory build
	@echo "make test: testing $(words $(CHOSEN_PACKAGES)) packages. Each prints a line when it and those before it are done."
	@$(GO) test -vet=off -short -timeout 20m $(CHOSEN_PACKAGES)
	@echo "make test: passed. 'make test ALL=1' includes the slower packages, 'make test-long' runs the long cases, and 'make lint' the linters."

test-times: build ## `make test`, with the seconds of each package, without linking, in bin/test-times.txt: [ALL=1]
	@: >bin/test-times.txt
	@$(GO) test -vet=off -short -timeout 20m -count=1 -exec '"$(CURDIR)/.ci/timed.sh" "$(CURDIR)/bin/test-times.txt"' $(CHOSEN_PACKAGES)
	@sort -rn -o bin/test-times.txt bin/test-times.txt
	@printf '\nelapsed\tuser\tsystem\tslowest packages\n'
	@head -20 bin/test-times.txt

test-long: build ## the packages that have long cases, with those cases
	@$(GO) test -vet=off -timeout 30m $(LONG_PACKAGES)

lint: ## format, vet, staticcheck, go.mod as the code needs it
	@test -z "$$(gofmt -l . | tee /dev/stderr)"
	$(GO) mod tidy -diff
	$(GO) vet ./...
	$(GO) tool staticcheck -tags chromium,faults ./...

vulncheck: ## known vulnerabilities in the code that strake calls; needs the internet
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

lint-shell: ## shellcheck on every shell script
	git ls-files -z '*.sh' .ci/run | xargs -0 -r shellcheck -x

lint-rdma: ## build the RDMA binary, with C warnings as errors, and lint the code that only it has
	$(MAKE) build RDMA=1
	CGO_ENABLED=1 $(GO) vet -tags $(RDMA_TAGS) ./internal/network/rdma/verbs
	CGO_ENABLED=1 $(GO) build -tags $(RDMA_TAGS),strake_rdma_dynamic ./internal/network/rdma/verbs
	CGO_ENABLED=1 "$$($(GO) tool -n staticcheck)" -tags $(RDMA_TAGS) ./internal/network/rdma/verbs

race: ## `make test ALL=1` under the race detector: [ONLY="folder..."]
	@$(if $(RACE_ON_ALL),$(RACE_TEST) $(RACE_ON_ALL))
	@$(if $(RACE_ON_ONE),$(RACE_TEST) -cpu 1 $(RACE_ON_ONE))
	@# The tests of the watchers need etcd, which -short leaves out.
	@$(if $(filter strake/internal/discovery,$(RACE_PACKAGES)),CGO_ENABLED=1 $(GO) test -vet=off -race ./internal/discovery)

race-packages: ## list the folders that `make race` tests
	@printf '%s\n' $(or $(RACE_PACKAGES:strake/%=%),$(error go list found no packages))

generate: ## the protobuf code, client/admin_gen.go, docs/reference/commands.md and what docs/figures.toml holds
	$(GO) run ./proto/generate
	$(GO) run ./client/internal/generate
	$(GENERATE)

generate-check: ## fails when one of those files is stale
	$(GO) run ./proto/generate -check
	$(GO) run ./client/internal/generate -check
	$(GENERATE) -check

coverage: ## the statements of client, chunkd and meta that seeds and fake-time cells cover
	mkdir -p bin
	$(GO) test -vet=off -timeout 30m -coverprofile bin/coverage.out \
	  -coverpkg "$$($(GO) list -deps ./cmd/strake | grep -E '^strake/(client|chunkd|meta)' | paste -sd,)" ./e2e/sim ./e2e/inprocess | cut -d' ' -f1-5
	@$(GO) tool cover -func bin/coverage.out | tail -1

##@ Test with real programs

test-processes: ## cells of real processes on loopback, the quick start and `strake bench`: [RACE=1]
	@$(if $(RACE),CGO_ENABLED=1) $(GO) test -vet=off -timeout 30m $(if $(RACE),-race -short) $(filter $(PROCESS_TESTS),$(ALL_PACKAGES))

test-links: build ## a cell of real processes whose links lose packets, in network namespaces; needs root and nft
	STRAKE_BIN=$(abspath bin/strake) $(GO) test -vet=off -count 1 ./e2e/badlinks -exec $(abspath e2e/badlinks/inside.sh) -run RealLinks

test-python: build ## flake8, mypy, the Python tests and the examples: [SUITE=unstable]
	e2e/python/root.sh e2e/python/test.sh

test-python-release: build ## the latest release's Python tests and examples against today's package: [RUN=pattern]
	e2e/python/release.sh $(if $(RUN),-k '$(RUN)')

test-programs: build ## Hugging Face's Trainer and llama.cpp from Debian unstable, on mounts: [RUN=pattern]
	SUITE=unstable e2e/python/root.sh e2e/python/programs.sh $(if $(RUN),-k '$(RUN)')

python-root: ## build and cache the Debian root with PyTorch that test-python and bench-python use: [SUITE=unstable]
	e2e/python/root.sh

test-archive: build ## imports, archives, staging and policies against a real S3 server on loopback
	$(GO) -C e2e/archive/versitygw tool -n versitygw >/dev/null
	$(GO) test ./client/s3 ./client/archive ./client/dataset/s3input -count=1 -run '^Example$$' -args -archive
	$(GO) test ./e2e/archive -count=1 -timeout 20m -args -archive -strake=$(abspath bin/strake)

test-csi: ## csi-sanity, and the CSI driver through kills, restarts and fencing, with real mounts; needs root
	$(GO) test ./e2e/csi -count=1 -timeout 10m -v -args -csi

test-manifests: ## the Kubernetes manifests against the API's types, without a cluster
	$(GO) -C deploy/kubernetes/check test .

test-helm: ## the Helm chart against kustomize, and its values, with the real Helm, which it builds
	$(GO) -C deploy/helm/tool tool -n helm >/dev/null
	$(GO) -C deploy/kubernetes/check test -count=1 ./chart

test-kubernetes: ## the manifests, a claim and a snapshot on a real kube-apiserver, which it builds; needs kubectl
	$(GO) test ./e2e/csi -count=1 -timeout 90m -v -run TestKubernetes -args -kubernetes
	$(GO) test ./e2e/helm -count=1 -timeout 90m -v -args -kubernetes

test-kubelet: ## the manifests and the Helm chart in a cluster of three real kubelets, which it builds; needs root: [RUN=test]
	e2e/kubelet/build.sh bin/kubelet
	$(GO) test ./e2e/kubelet -count=1 -timeout 90m -v -exec $(abspath e2e/kubelet/inside.sh) $(if $(RUN),-run '$(RUN)') \
		-args -built=$(abspath bin/kubelet) -logs=$(abspath bin/kubelet/logs)

test-slurm: build ## the Slurm integration with a real slurmctld, slurmd and munge; needs root: [RUN=test]
	$(GO) -C e2e/archive/versitygw tool -n versitygw >/dev/null
	$(GO) test ./e2e/slurm -count=1 -timeout 15m -parallel 16 -v $(if $(RUN),-run $(RUN)) -args -strake=$(abspath bin/strake)

test-console: build ## the web console in headless Chromium, also at 1,000 servers: [SCREENSHOTS=directory] [RUN=test]
	$(GO) test -tags chromium ./e2e/console -count=1 -timeout 15m -v $(if $(RUN),-run $(RUN)) -args -strake=$(abspath bin/strake) -screenshots=$(abspath $(SCREENSHOTS))

test-dashboards: build ## every dashboard query against Prometheus scraping a live cell
	$(GO) test ./e2e/dashboards -count=1 -timeout 10m -v -args -dashboards -strake=$(abspath bin/strake)

test-kernel: ## ublk, nbd, NVMe over Fabrics, RDMA and systemd on a real kernel in QEMU: [SHORT=1] [RUN=test] [GUEST=directory]
	e2e/guest/build.sh $(or $(GUEST),bin/guest)
	$(GO) test ./e2e/guest -count=1 -timeout 40m -v $(if $(SHORT),-short) $(if $(RUN),-run $(RUN)) -args -guest=$(abspath $(or $(GUEST),bin/guest))

test-old-kernels: ## both kinds of mount on the kernels of Debian 12 (6.1) and Debian 11 (5.10), in QEMU
	GUEST_KERNEL=linux-image-amd64 $(MAKE) test-kernel RUN=TestMounts GUEST=bin/guest-bookworm
	GUEST_KERNEL=linux-image-amd64 GUEST_KERNEL_SUITE=bullseye $(MAKE) test-kernel RUN=TestMounts GUEST=bin/guest-bullseye

.PHONY: rdma-programs
rdma-programs: # what the RDMA tests of test-kernel put into the guests
	$(BUILD_RDMA) -o $(DIR)/strake-rdma ./cmd/strake
	CGO_ENABLED=1 $(GO) test -c -tags $(RDMA_TAGS) -o $(DIR)/rdma.test ./internal/network/rdma

test-install: ## install from the packages and from a git URL, and use the result: [TEST_ARCHES="amd64 arm64"]
	$(GO) test ./e2e/install -count=1 -timeout 30m -v -args -install -arches="$(TEST_ARCHES)"

test-compat: ## compare names, commands, RPCs and stored data with each release: [RUN=test] [RELEASE=commit]
	$(GO) -C e2e/archive/versitygw tool -n versitygw >/dev/null
	$(GO) test ./e2e/compat -count=1 -timeout 50m -parallel 4 -v $(if $(RUN),-run $(RUN)) -args -compat -release=$(RELEASE)

e2e: ## cells in containers, through faults, upgrades and lost machines: [SEED=n] [BARS=1 to check timing too]
	$(GO) test ./e2e/container -count=1 -timeout 40m -v -args -containers $(if $(SEED),-seed=$(SEED)) $(if $(BARS),-bars)

##@ Search for faults

sim: ## the seeded cluster: SEEDS=n [FIRST=seed], or SEED=n for one; FILES=1 for a file system
	$(GO) test ./e2e/sim -run $(if $(FILES),TestFileSystemSeeds,TestSeeds) -count=1 -timeout 0 -v -args -seeds=$(if $(SEED),1,$(SEEDS)) -first=$(if $(SEED),$(SEED),$(or $(FIRST),1))

test-the-tester: ## plants known bugs one after another; each must be caught by random seeds
	$(GO) run -tags planted ./e2e/sim/tester

test-faults: ## the scenes of bench-faults within their bounds, an hour of flapping, and each rule switched off: [RUN=test]
	$(FAULTS_TEST) $(if $(RUN),-run '$(RUN)')

test-crash: ## the store under every kind of power cut and disk error at every disk operation
	$(GO) test ./chunkd/store -run 'EveryOperation' -timeout 20m -args -exhaustive

fuzz: ## each fuzz target for SECONDS; a failure does not stop the others
	$(GO) run ./internal/tidy/fuzz -seconds $(SECONDS)

torture: ## injects faults into a cell of processes under a verifying writer: MINUTES=n or FAULTS=n, [SEED=n] [WIDE=1]
	$(GO) test ./e2e -run TestTorture -count=1 -timeout 0 -v -args $(if $(WIDE),-torture.wide) -torture.minutes=$(or $(MINUTES),$(if $(FAULTS),0,10)) -torture.faults=$(or $(FAULTS),20) -torture.seed=$(or $(SEED),0)

torture-endings: ## repeats the ending of torture, with poisoned buffers: ENDINGS=n [ENGINE=aio|io_uring] [TLS=1] [SEED=n]
	GOFLAGS="$(GOFLAGS) -tags=poison" $(GO) test ./e2e -run TestTorture -count=1 -timeout 0 -v -args -endings=$(or $(ENDINGS),10) \
	  -endings.engine=$(or $(ENGINE),auto) $(if $(TLS),-endings.tls) -torture.seed=$(or $(SEED),0)

stress-files: ## random file operations by several processes on two mounts, and a check of their history: MINUTES=n [SEED=n]
	$(GO) test ./e2e/filesystems -run TestStress -count=1 -timeout 0 -v -args -stress.duration=$(or $(MINUTES),10)m -stress.seed=$(or $(SEED),1)

stress-mounts: build ## the same while mounts are killed or paused, and one caches names: MINUTES=n [SEED=n]
	$(GO) test ./e2e/filesystems -run TestTroublesUnderStress -count=1 -timeout 0 -v -args -stress.strake=$(abspath bin/strake) \
	  -stress.duration=$(or $(MINUTES),10)m -stress.seed=$(or $(SEED),1)

linearizable: ## a long history of clients that compete for a volume while servers are killed and paused
	$(GO) test ./e2e -run TestBlocksAreLinearizable -count=1 -timeout 0 -v -args -linear.rounds=30

overload: ## ten times the load for 60 s; fails unless throughput is back to 90 % after it
	$(GO) test ./e2e -run TestAnOverload -count=1 -v -args -overload.seconds=60

simulate-scale: ## the metadata service of a simulated large cell: [SERVERS=1000] [UNTIMED=1]
	$(GO) test ./e2e/scale -count=1 -timeout 0 -v -args -servers=$(or $(SERVERS),1000) $(if $(UNTIMED),-untimed)

test-hundred: ## a cell of many chunk server processes, through writes, kills and a rebuild: [SERVERS=100]
	$(GO) test ./e2e -run TestManyChunkServers -count=1 -timeout 30m -v -args -many.servers=$(or $(SERVERS),100)

test-restarts: ## kills and restarts one of k+m servers under overwrites, at 66% and 80% full: [CYCLES=100]
	$(GO) test ./e2e -run TestAFullCellRecoversFromEveryRestart -count=1 -timeout 0 -v -args -restart.cycles=$(or $(CYCLES),100)

##@ Measure

bench: ## the packages' benchmarks
	$(GO) test -run '^$$' -bench . -benchtime 1s ./...

bench-python: build ## Python against the Go client, and a DataLoader against the local disk: [FILES=100000] [SECONDS=n]
	$(BUILD) -o bin/baseline ./e2e/python/baseline
	e2e/python/root.sh env STRAKE_BIN=bin/strake PYTHONPATH=client/python:examples python3 e2e/python/bench.py \
	  --baseline bin/baseline --seconds $(SECONDS) $(if $(FILES),--files $(FILES))

bench-trainer: build ## a DataLoader, small files, a stream, a mapped model, listing, unpacking and saving, on each path, cold; needs root: [TLS=1] [OTHER=directory] [FILES=12000] [CASES=pattern]
	STRAKE_BIN=$(abspath bin/strake) PYTHONPATH=client/python:examples python3 -B e2e/python/bench_trainer.py \
	  $(if $(TLS),--tls) $(if $(OTHER),--other $(OTHER)) $(if $(FILES),--files $(FILES)) $(if $(CASES),--cases '$(CASES)')

bench-versions: build ## what the digest and the diff of a new version read, and a mapped model through a default mount; needs root: [MIB=10240]
	STRAKE_BIN=$(abspath bin/strake) PYTHONPATH=client/python:examples python3 -B e2e/python/bench_versions.py $(if $(MIB),--mib $(MIB))

bench-samples: build ## shuffled tar samples and lines, opening 100 million lines, and indexing, cold with TLS: [CASES="tar lines scale import"]
	e2e/python/root.sh env STRAKE_BIN=bin/strake PYTHONPATH=client/python:examples OMP_NUM_THREADS=1 python3 -B e2e/python/bench_samples.py \
	  $(if $(CASES),--cases $(CASES))

bench-files: build ## a name server's rate, memory and failover, handovers, a shared log, a reader of 256 nodes, fs usage, and a KV cache
	$(GO) test ./e2e/filesystems ./files/names -p 1 -run '^$$' -bench . -skip '$(NAME_BENCHMARKS)' -benchtime 1x -timeout 30m
	bin/strake bench kv

NAME_BENCHMARKS = Benchmark(Tree|ShuffledReads|WritersBesideReaders|SaversBesideReaders|Import|ManyImports)$$
bench-names: build ## a tree of small files, Python's imports on 1,000 nodes, and writers beside readers; needs root: [BASELINE=binary] [RUN=benchmark]
	$(GO) test ./e2e/filesystems -run '^$$' -bench '$(or $(RUN),$(NAME_BENCHMARKS))' -benchtime 1x -timeout 0 -v -args -baseline=$(abspath $(BASELINE))

bench-network: build ## inference beside a checkpoint on a shaped link, with marks and with enforcement; needs root: [COUNT=1]
	STRAKE_BIN=$(abspath bin/strake) $(GO) test ./e2e/network -exec $(abspath e2e/network/inside.sh) -run '^$$' -bench . -benchtime 1x \
	  -count $(or $(COUNT),1) -timeout 0

bin/strake-0.4.0:
	source=$$(mktemp -d) && trap 'rm -rf "$$source"' EXIT && git archive 135497e6 | tar -x -C "$$source" && \
	  CGO_ENABLED=0 $(GO) -C "$$source" build -trimpath -o $(abspath $@) ./cmd/strake

bench-models: build bin/strake-0.4.0 ## nodes load one model over 18 shaped links; needs root: [MIB=4096] [MBIT=100] [CASES="group load prefetch get_tensor"]
	STRAKE_BIN=$(abspath bin/strake) STRAKE_OLD_BIN=$(abspath bin/strake-0.4.0) MBIT=$(MBIT) \
	  e2e/python/models.sh $(if $(MIB),--mib $(MIB)) $(if $(CASES),--cases $(CASES))

bench-scale: build ## streams and crowds in simulated cells of 6 to 96 servers, then on 18 shaped links, which needs root: [MIB=8192]
	cd e2e/scaleout && $(GO) test -run 'Report$$' -timeout 0 -args -report -report.mib=$(or $(MIB),8192)
	$(MAKE) bench-links

bench-links: build ## only the real servers on shaped links; needs root: [SERVERS=18] [TLS=1] [MIB=8192]
	cd e2e/scaleout && STRAKE_BIN=$(abspath bin/strake) STRAKE_SHAPED_SERVERS=$(or $(SERVERS),18) STRAKE_SHAPED_TLS=$(TLS) \
	  $(GO) test -exec ./links.sh -run TestReportOfProcesses -timeout 1h -args -report.mib=$(or $(MIB),8192)

bench-qos: ## inference beside training, checkpoints, a hot start and a rebuild in a simulated cell: [CASES=pattern] [SEED=1] [PAUSE=30m]
	cd e2e/qos && $(GO) test -cpu 1 -run 'Report/$(CASES)' -timeout 0 -args -report -report.seed=$(or $(SEED),1) -report.pause=$(or $(PAUSE),30m)

bench-faults: ## what one slow part costs in simulated cells, as one table: [CASES=pattern] [SEED=1] [DRAWN=10]
	$(FAULTS_TEST) -run 'Scenes/$(CASES)' -args -report -seed=$(or $(SEED),1) -drawn=$(or $(DRAWN),10)

bench-archive: build ## import, archive and restore against the S3 server and the cell alone: [MIB=1024]
	$(GO) test ./e2e/archive -run '^$$' -bench . -benchtime 1x -timeout 60m -args -archive -strake=$(abspath bin/strake) -mib=$(or $(MIB),1024)

bench-slurm: build ## how long slurmctld waits for the synchronous hooks, with the cell up and down; needs root
	$(GO) test ./e2e/slurm -run '^$$' -bench . -benchtime 1x -args -strake=$(abspath bin/strake)
