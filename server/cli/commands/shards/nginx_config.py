"""Generates an nginx configuration that sends requests with an id straight to their shard (SPEC K34).

It is a cache of the slot map that is never corrected, so everything that it gets wrong falls back to a router.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Sequence
from string import Template

from ....common.errors import BadRequest
from ....common.names import ID_DIGITS
from ....common.slots import format_slots, parse_slots
from ....shards.request_slots import PATHS_WITH_ID
from ....shards.shard_client import SIGNATURE_HEADER
from ....shards.shard_status import ShardState

#: Stricter than the shard table, because the address becomes part of the configuration.
PLAIN_URL = re.compile(r"http://((?:[A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\])(?::[0-9]{1,5})?)/?")


class _NginxTemplate(Template):
    delimiter = "%"


CONFIGURATION = _NginxTemplate("""\
# Written by `sharelite shards nginx`, for the http block. Generate it again after slots have moved.

%upstreams
map $uri $sharelite_slot {
    "~^%paths([0-9a-f]{2})[0-9a-f]{%digits}(?:/|$)" $1;
}

map $sharelite_slot $sharelite_upstream {
    default sharelite_routers;
%slots}

map $http_upgrade $sharelite_connection {
    "" "";
    default upgrade;
}

# A write that a shard may have received must not be sent again.
map $request_method:$upstream_bytes_sent $sharelite_may_be_processed {
    "~^(?:POST|PATCH):.*[1-9]" 1;
}

server {
%server
    client_max_body_size 32m;
    large_client_header_buffers 4 32k;
    proxy_http_version 1.1;
    proxy_buffering off;
    proxy_buffer_size 8k;
    proxy_connect_timeout 2s;
    # A router can get the body only if nginx has kept it.
    proxy_request_buffering on;
    proxy_set_header Host $http_host;
    proxy_set_header Upgrade $http_upgrade;
    proxy_set_header Connection $sharelite_connection;
    proxy_set_header X-Forwarded-For $remote_addr;
    proxy_set_header X-Forwarded-Proto $scheme;
    proxy_set_header %signature "";

    location / {
        proxy_pass http://sharelite_routers;
    }

    location /internal/ {
        return 404;
    }

    location ~ "^%paths[0-9a-f]{%id_digits}(?:/|$)" {
        proxy_pass http://$sharelite_upstream;
        proxy_intercept_errors on;
        error_page 421 = @sharelite_moved;
        error_page 502 504 = @sharelite_unreachable;
    }

    location @sharelite_moved {
        proxy_pass http://sharelite_routers;
    }

    location @sharelite_unreachable {
        if ($sharelite_may_be_processed) {
            return 502;
        }
        proxy_pass http://sharelite_routers;
    }
}
""")


def nginx_config(shards: Sequence[ShardState], routers: Sequence[str], directives: Iterable[str]) -> str:
    """`directives`, such as `listen 80`, begin the server block. Raises BadRequest.

    Routers also get the slots of shards with https URLs, because nginx verifies only one name for each upstream, and
    slots that two shards claim, because they refuse these with the reason.
    """
    for url in routers:
        if not PLAIN_URL.fullmatch(url):
            raise BadRequest(f"--router {url}: expected http://host:port")
    slots = {shard.number: parse_slots(shard.slots) for shard in shards if shard.slots}
    claims = Counter(slot for owned in slots.values() for slot in owned)
    upstreams = [_upstream("sharelite_routers", routers)]
    entries = []
    for shard in shards:
        owned = [slot for slot in slots.get(shard.number, ()) if claims[slot] == 1]
        if owned and all(map(PLAIN_URL.fullmatch, shard.urls)):
            name = f"sharelite_shard_{shard.number}"
            upstreams.append(f"# Slots {format_slots(owned)}\n{_upstream(name, shard.urls)}")
            entries += [f"    {slot} {name};\n" for slot in owned]
    return CONFIGURATION.substitute(
        upstreams="\n".join(upstreams),
        slots="".join(sorted(entries)),
        server="".join(f"    {directive};\n" for directive in directives),
        paths=PATHS_WITH_ID,
        digits=ID_DIGITS - 2,
        id_digits=ID_DIGITS,
        signature=SIGNATURE_HEADER.title(),
    )


def _upstream(name: str, urls: Sequence[str]) -> str:
    servers = "".join("    server " + PLAIN_URL.sub(r"\1", url) + " fail_timeout=2s;\n" for url in urls)
    # Sharelite closes idle connections after 30 s. If nginx is first, no request meets a closing connection.
    return f"upstream {name} {{\n{servers}    keepalive 32;\n    keepalive_timeout 20s;\n}}\n"
