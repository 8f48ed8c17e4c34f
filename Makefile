# Each target first installs what it needs. Steps that are up to date are skipped, without network access.
RUN := @sh scripts/python.sh

.PHONY: install develop demo cluster release docs test test-long bench clean

install:      ## Python environment, browser client and demo, ready to serve
	$(RUN) scripts/install.py

demo:         ## the scene editor on real data; prints its address, and builds the documentation meanwhile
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

test: develop ## every test of every language, after linters and type checkers
	@.venv/bin/python scripts/test.py

test-long: develop ## the long tests: more seeds, every crash point, many killed nodes
	@.venv/bin/python scripts/test.py --long

bench: develop ## run all benchmarks and compare the results with their gates
	@.venv/bin/python -m bench

clean:        ## delete everything that was built or installed; data directories stay
	rm -rf .venv .install node_modules client-js/dist client-js/reference server/static/console demo/dist server/static/client server/static/demo server/static/docs server/static/places.json.gz
