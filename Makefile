# Most targets need only Go. `race` also needs gcc, RDMA=1 libibverbs-dev, `dist` GNU tar and dpkg-deb, and the
# container targets Docker. The system tests and the benchmarks are in e2e, and are called from here too.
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
PROCESS_TESTS = strake/e2e strake/e2e/quickstart strake/ctl/bench strake/ctl/bench/localcell strake/ctl/bench/worker strake/ctl/bench/train
# The packages with slow tests and no concurrency, in which the race detector can find nothing.
SEQUENTIAL    = $(addprefix strake/,chunkd/sched/mclock e2e/model e2e/mountmodel e2e/spacemodel e2e/sim% internal/tidy% meta/placement% meta/repair/reconcile meta/state% \
  client/internal/extent client/internal/reader/read client/internal/takeover/recovery client/internal/writer/write)
ALL_PACKAGES  = $(shell $(GO) list ./...)
TEST_PACKAGES = $(filter-out $(PROCESS_TESTS),$(ALL_PACKAGES))
# The packages that `make test` leaves to `make test ALL=1`, which CI always runs. Most start a cell
# for each test, and take seconds even to link. `make test-times` helps to choose them.
SLOW_PACKAGES = $(filter $(SLOW_PATTERNS),$(TEST_PACKAGES))
SLOW_PATTERNS = $(addprefix strake/,e2e/% ctl ctl/commands/% ctl/console ctl/csi% ctl/devcell ctl/doctor ctl/slurm ctl/bench/% \
  node/agent node/datasetmount node/export/% client/archive% client/checkpoint client/dataset/s3input client/metrics client/stats)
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
SECONDS ?= 20
SEEDS   ?= 1000
IMAGE_TAG = $(shell echo '$(VERSION)' | tr -c 'a-zA-Z0-9_.\n-' -)
COMPOSE   = $(shell docker compose version >/dev/null 2>&1 && echo docker compose || echo docker-compose) -p strake -f deploy/compose/compose.yaml

# Every target that `make help ALL=1` lists is phony.
MAKEFILES_ALL = Makefile e2e/tests.mk e2e/benchmarks.mk
.PHONY: $(shell sed -n 's/^\([a-z0-9-]*\):.* \x23\x23 .*/\1/p' $(MAKEFILES_ALL))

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

help: ## this list; ALL=1 adds the system tests and benchmarks in e2e
	@sed -n 's/^##@ \(.*\)/\n\1/p; s/^\([a-z0-9-]*\):.* ## /  \1\t/p' $(if $(filter 1,$(ALL)),$(MAKEFILES_ALL),Makefile) | expand -t 20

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

test-long: build ## the packages that have long cases, with those cases
	@$(GO) test -vet=off -timeout 30m $(LONG_PACKAGES)

lint: ## format, vet, staticcheck, go.mod as the code needs it
	@test -z "$$(gofmt -l . | tee /dev/stderr)"
	$(GO) mod tidy -diff
	$(GO) vet ./...
	$(GO) tool staticcheck -tags chromium,faults ./...

race: ## `make test ALL=1` under the race detector: [ONLY="folder..."]
	@$(if $(RACE_ON_ALL),$(RACE_TEST) $(RACE_ON_ALL))
	@$(if $(RACE_ON_ONE),$(RACE_TEST) -cpu 1 $(RACE_ON_ONE))
	@# The tests of the watchers need etcd, which -short leaves out.
	@$(if $(filter strake/internal/discovery,$(RACE_PACKAGES)),CGO_ENABLED=1 $(GO) test -vet=off -race ./internal/discovery)

generate: ## the protobuf code, client/admin_gen.go, docs/reference/commands.md and what docs/figures.toml holds
	$(GO) run ./proto/generate
	$(GO) run ./client/internal/generate
	$(GENERATE)

sim: ## the seeded cluster: SEEDS=n [FIRST=seed], or SEED=n for one; FILES=1 for a file system
	$(GO) test ./e2e/sim -run $(if $(FILES),TestFileSystemSeeds,TestSeeds) -count=1 -timeout 0 -v -args -seeds=$(if $(SEED),1,$(SEEDS)) -first=$(if $(SEED),$(SEED),$(or $(FIRST),1))

fuzz: ## each fuzz target for SECONDS; a failure does not stop the others
	$(GO) run ./internal/tidy/fuzz -seconds $(SECONDS)

bench: ## the packages' benchmarks
	$(GO) test -run '^$$' -bench . -benchtime 1s ./...

include $(filter-out Makefile,$(MAKEFILES_ALL))
