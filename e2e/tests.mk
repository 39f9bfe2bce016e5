# The checks of CI, the system tests and the searches for faults. The top Makefile includes this file, so run them
# from the top of the tree. README.md in this folder says what each needs.
FAULTS_TEST = cd e2e/faults && $(GO) test -vet=off -tags faults -ldflags=-checklinkname=0 -timeout 0

##@ Check

test-times: build ## `make test`, with the seconds of each package, without linking, in bin/test-times.txt: [ALL=1]
	@: >bin/test-times.txt
	@$(GO) test -vet=off -short -timeout 20m -count=1 -exec '"$(CURDIR)/.ci/timed.sh" "$(CURDIR)/bin/test-times.txt"' $(CHOSEN_PACKAGES)
	@sort -rn -o bin/test-times.txt bin/test-times.txt
	@printf '\nelapsed\tuser\tsystem\tslowest packages\n'
	@head -20 bin/test-times.txt

coverage: ## the statements of client, chunkd and meta that seeds and fake-time cells cover
	mkdir -p bin
	$(GO) test -vet=off -timeout 30m -coverprofile bin/coverage.out \
	  -coverpkg "$$($(GO) list -deps ./cmd/strake | grep -E '^strake/(client|chunkd|meta)' | paste -sd,)" ./e2e/sim ./e2e/inprocess | cut -d' ' -f1-5
	@$(GO) tool cover -func bin/coverage.out | tail -1

race-packages: ## list the folders that `make race` tests
	@printf '%s\n' $(or $(RACE_PACKAGES:strake/%=%),$(error go list found no packages))

lint-shell: ## shellcheck on every shell script
	git ls-files -z '*.sh' .ci/run | xargs -0 -r shellcheck -x

# With -trimpath, the build cache would give the linters cgo's output from another checkout, whose files may be gone.
lint-rdma: ## build the RDMA binary, with C warnings as errors, and lint the code that only it has
	$(MAKE) build RDMA=1
	CGO_ENABLED=1 GOFLAGS= $(GO) vet -tags $(RDMA_TAGS) ./internal/network/rdma/verbs
	CGO_ENABLED=1 $(GO) build -tags $(RDMA_TAGS),strake_rdma_dynamic ./internal/network/rdma/verbs
	CGO_ENABLED=1 GOFLAGS= "$$($(GO) tool -n staticcheck)" -tags $(RDMA_TAGS) ./internal/network/rdma/verbs

generate-check: ## fails when one of those files is stale
	$(GO) run ./proto/generate -check
	$(GO) run ./client/internal/generate -check
	$(GENERATE) -check

vulncheck: ## known vulnerabilities in the code that strake calls; needs the internet
	$(GO) run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...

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

test-s3: build ## the guide to S3: versitygw on mounts, with a real client, through kills; needs root: [RUN=test]
	$(GO) -C e2e/archive/versitygw tool -n versitygw >/dev/null
	$(GO) test ./e2e/s3gateway -count=1 -timeout 15m $(if $(RUN),-run '$(RUN)') -args -strake=$(abspath bin/strake)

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
	$(GO) test ./e2e/guest -count=1 -timeout 40m -v $(if $(SHORT),-short) $(if $(RUN),-run '$(RUN)') -args -guest=$(abspath $(or $(GUEST),bin/guest))

test-old-kernels: ## both kinds of mount, and limits on TCP windows, on the kernels of Debian 12 (6.1) and Debian 11 (5.10), in QEMU
	GUEST_KERNEL=linux-image-amd64 $(MAKE) test-kernel RUN='TestMounts|TestWindows' GUEST=bin/guest-bookworm
	GUEST_KERNEL=linux-image-amd64 GUEST_KERNEL_SUITE=bullseye $(MAKE) test-kernel RUN='TestMounts|TestWindows' GUEST=bin/guest-bullseye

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

test-the-tester: ## plants known bugs one after another; each must be caught by random seeds
	$(GO) run -tags planted ./e2e/sim/tester

test-faults: ## the scenes of bench-faults within their bounds, an hour of flapping, and each rule switched off: [RUN=test]
	$(FAULTS_TEST) $(if $(RUN),-run '$(RUN)')

test-crash: ## the store under every kind of power cut and disk error at every disk operation
	$(GO) test ./chunkd/store -run 'EveryOperation' -timeout 20m -args -exhaustive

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
