# The benchmarks of whole cells. The top Makefile includes this file, so run them from the top of the tree.

##@ Measure

bench-python: build ## Python against the Go client, and a DataLoader against the local disk: [FILES=100000] [SECONDS=n]
	$(BUILD) -o bin/baseline ./e2e/python/baseline
	e2e/python/root.sh env STRAKE_BIN=bin/strake PYTHONPATH=client/python:examples python3 e2e/python/bench.py \
	  --baseline bin/baseline --seconds $(SECONDS) $(if $(FILES),--files $(FILES))

bench-trainer: build ## a DataLoader, small files, a stream, a mapped model, listing, unpacking and saving, on each path, cold; needs root: [TLS=1] [OTHER=directory] [FILES=12000] [CASES=pattern]
	STRAKE_BIN=$(abspath bin/strake) PYTHONPATH=client/python:examples python3 -B e2e/python/bench_trainer.py \
	  $(if $(TLS),--tls) $(if $(OTHER),--other $(OTHER)) $(if $(FILES),--files $(FILES)) $(if $(CASES),--cases '$(CASES)')

bench-interfaces: build capi ## reads and writes through every interface, as shares of the Go library's; needs root and fio: [MIB="256 2560"] [ROUNDS=3] [ROWS=pattern]
	$(BUILD) -o bin/interfaces-go ./e2e/interfaces
	$(CC) -O2 -Wall -Wextra -Werror -Ibin/capi/include -o bin/interfaces-c e2e/interfaces/c/driver.c bin/capi/lib/libstrake.a
	STRAKE_BIN=$(abspath bin/strake) PYTHONPATH=client/python:examples OMP_NUM_THREADS=1 python3 -B e2e/python/bench_interfaces.py --go bin/interfaces-go --c bin/interfaces-c \
	  $(if $(MIB),--mib $(MIB)) $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(ROWS),--rows '$(ROWS)')

bench-aged: ## reads of a volume after random writes, as shares of a fresh volume's, and what opening it costs: [COUNT=3]
	$(GO) test ./e2e -run '^$$' -bench Aged -benchtime 1x -count $(or $(COUNT),3) -timeout 0

bench-versions: build ## what the digest and the diff of a new version read, and a mapped model through a default mount; needs root: [MIB=10240]
	STRAKE_BIN=$(abspath bin/strake) PYTHONPATH=client/python:examples python3 -B e2e/python/bench_versions.py $(if $(MIB),--mib $(MIB))

bench-samples: build ## shuffled tar samples and lines, opening 100 million lines, indexing, and mixtures, cold with TLS: [CASES="tar lines scale import mixture"]
	e2e/python/root.sh env STRAKE_BIN=bin/strake PYTHONPATH=client/python:examples OMP_NUM_THREADS=1 python3 -B e2e/python/bench_samples.py \
	  $(if $(CASES),--cases $(CASES))

bench-parquet: build ## an import of Parquet files beside pyarrow, and its memory on a file of 4 GiB: [CASES="speed memory memory-one-group"] [TLS=1]
	SUITE=unstable e2e/python/root.sh env STRAKE_BIN=bin/strake PYTHONPATH=client/python:examples python3 -B e2e/python/bench_parquet.py \
	  $(if $(CASES),--cases $(CASES)) $(if $(TLS),--tls)

bench-export: build ## a checkpoint's export as safetensors beside that in PyTorch's format, and its memory: [CASES="pytorch safetensors bf16 f16 dataset"] [GIB=8] [RANKS=4] [ROUNDS=3]
	e2e/python/root.sh env STRAKE_BIN=bin/strake PYTHONPATH=client/python:examples OMP_NUM_THREADS=1 python3 -B e2e/python/bench_export.py \
	  $(if $(CASES),--cases $(CASES)) $(if $(GIB),--gib $(GIB)) $(if $(RANKS),--ranks $(RANKS)) $(if $(ROUNDS),--rounds $(ROUNDS))

bench-files: build ## a name server's rate, memory and failover, handovers, a shared log, a reader of 256 nodes, fs usage, and a KV cache
	$(GO) test ./e2e/filesystems ./files/names -p 1 -run '^$$' -bench . -skip '$(NAME_BENCHMARKS)|$(DIRECTORY_BENCHMARKS)' -benchtime 1x -timeout 30m
	bin/strake bench kv

NAME_BENCHMARKS = Benchmark(Tree|TreeWithACLs|ShuffledReads|WritersBesideReaders|SaversBesideReaders|Import|ManyImports)$$
bench-names: build ## a tree of small files, Python's imports on 1,000 nodes, and writers beside readers; needs root: [BASELINE=binary] [RUN=benchmark]
	$(GO) test ./e2e/filesystems -run '^$$' -bench '$(or $(RUN),$(NAME_BENCHMARKS))' -benchtime 1x -timeout 0 -v -args -baseline=$(abspath $(BASELINE))

DIRECTORY_BENCHMARKS = Benchmark(BusyNeighbor|LargeListing|HugeDirectory|FullDirectory)$$
bench-directories: build ## stats beside another node's changes, ls -l of a large directory, and filling a huge one; needs root: [LISTED=100000] [FILES=1000000] [RUN=benchmark]
	$(GO) test ./e2e/filesystems -run '^$$' -bench '$(or $(RUN),$(DIRECTORY_BENCHMARKS))' -benchtime 1x -timeout 0 -v -args \
	  -directory.listed=$(or $(LISTED),100000) -directory.created=$(or $(FILES),1000000)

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

bench-peers: build ## twelve nodes prefetch one tag from six servers on shaped links, with caches in TMPDIR; needs root: [MIB=3072] [MBIT=200] [CASES=peers,faults,alone] [ALONE=duration]
	cd e2e/scaleout && STRAKE_BIN=$(abspath bin/strake) STRAKE_SHAPED_SERVERS=6 STRAKE_SHAPED_NODES=12 STRAKE_SHAPED_TLS=1 \
	  $(GO) test -exec ./links.sh -run TestReportOfPeers -timeout 1h -args -peers.mib=$(or $(MIB),3072) -peers.mbit=$(or $(MBIT),200) \
	  -peers.cases=$(or $(CASES),peers,faults,alone) -peers.alone=$(or $(ALONE),0)

simulate-peers: ## what the cell and each agent send, and the leader's load, when a simulated crowd prefetches one tag: [NODES=1000]
	$(GO) test ./e2e/inprocess -run TestACrowdTakesATagFromItsPeers -count=1 -timeout 0 -v -args -peers.nodes=$(or $(NODES),1000)

bench-qos: ## inference beside training, checkpoints, a hot start and a rebuild in a simulated cell: [CASES=pattern] [SEED=1] [PAUSE=30m]
	cd e2e/qos && $(GO) test -cpu 1 -run 'Report/$(CASES)' -timeout 0 -args -report -report.seed=$(or $(SEED),1) -report.pause=$(or $(PAUSE),30m)

bench-faults: ## what one slow part costs in simulated cells, as one table: [CASES=pattern] [SEED=1] [DRAWN=10]
	$(FAULTS_TEST) -run 'Scenes/$(CASES)' -args -report -seed=$(or $(SEED),1) -drawn=$(or $(DRAWN),10)

bench-outage: ## a rack of a cell that is 75 % full stays away beyond the rebuild delay and returns, beside writers: [MIB=256]
	$(GO) test ./e2e -run '^$$' -bench RackOutage -benchtime 1x -timeout 30m -v -args -outage.device=$(or $(MIB),256)

bench-archive: build ## import, archive and restore against the S3 server and the cell alone: [MIB=1024]
	$(GO) test ./e2e/archive -run '^$$' -bench . -benchtime 1x -timeout 60m -args -archive -strake=$(abspath bin/strake) -mib=$(or $(MIB),1024)

bench-slurm: build ## how long slurmctld waits for the synchronous hooks, with the cell up and down; needs root
	$(GO) test ./e2e/slurm -run '^$$' -bench . -benchtime 1x -args -strake=$(abspath bin/strake)

bench-reconnect: build ## handshakes, lost sessions and lost locks when clients reconnect with TLS to a throttled leader: [CLIENTS=200] [COUNT=1]
	$(GO) test ./e2e/reconnect -run '^$$' -bench . -benchtime 1x -count $(or $(COUNT),1) -args -strake=$(abspath bin/strake) -clients=$(or $(CLIENTS),200)
