"""`sharelite`, which dies after it has written a pin if the file `die` is in its working directory."""

from __future__ import annotations

import os
import sys
import threading
from pathlib import Path

from sharelite.__main__ import main
from sharelite.storage.assets.asset_store import AssetStore, Pin

put_pin = AssetStore.put_pin
lock = threading.Lock()


def put_pin_and_die(store: AssetStore, pin: Pin) -> None:
    with lock:  # pins are written in parallel
        put_pin(store, pin)
        if Path("die").exists():
            Path("die").unlink()
            os._exit(1)


if __name__ == "__main__":
    AssetStore.put_pin = put_pin_and_die  # type: ignore[method-assign, assignment]
    main(sys.argv[1:])
