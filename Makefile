# Each target first installs what it needs. Steps that are up to date are skipped, without network access.
RUN := @sh scripts/python.sh

.PHONY: install develop demo cluster release docs format lint test test-slow test-all test-long bench clean

install:      ## Python environment, browser client and demo, ready to serve
	$(RUN) scripts/install.py

demo:         ## the site editor with real lidar; prints its address, and builds the documentation meanwhile
	$(RUN) scripts/install.py --without-docs
	@nice sh scripts/python.sh scripts/install.py > /dev/null & exec .venv/bin/sharelite demo

cluster: install ## three nodes of one cluster on this machine, each with the demo; prints their addresses
	@.venv/bin/python scripts/cluster.py

release: install ## wheel, sdist, npm tarballs, checksums and release notes in dist/
	@.venv/bin/python -m scripts.release

docs: install ## the documentation, which the server has at /docs; prints its folder, for a static host
	@echo server/static/docs

develop:      ## like install, and all that the tests need: pytest, linters, a browser, nginx
	$(RUN) scripts/install.py --for-tests

format: develop ## format Python and TypeScript, and apply the linters' safe repairs
	@.venv/bin/ruff format --quiet && .venv/bin/ruff check --fix --quiet && npm run --silent format

lint: develop ## check formatting, types, layers and prose
	@.venv/bin/python scripts/test.py lint

test: develop ## linters and the quick tests of every package
	@.venv/bin/python scripts/test.py quick

test-slow: develop ## what `make test` leaves out: type checkers, real servers, clusters, browsers, more seeds
	@.venv/bin/python scripts/test.py slow browser

test-all: develop ## both; run this before you merge
	@.venv/bin/python scripts/test.py quick slow browser

test-long: develop ## the long tests: other projects' suites, every crash point, many killed nodes; PART=crash runs one part
	@.venv/bin/python scripts/test.py long$(PART:%=-%)

bench: develop ## run all benchmarks and compare the results with their gates
	@.venv/bin/python -m bench

clean:        ## delete everything that was built or installed; data directories stay
	rm -rf .venv .install node_modules client-js/dist client-js/reference server/static/console demo/dist server/static/client server/static/demo server/static/docs server/static/demo-data
