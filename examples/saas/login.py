"""The whole back end of a SaaS on Sharelite: a login that issues tokens. See docs/saas.md."""

import base64
import json
import secrets
import time
from pathlib import Path
from typing import Any

import jwt
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

from sharelite.app import create_app

# In production, your user database.
PASSWORDS = {"ada": "lovelace", "ben": "franklin", "li": "bai"}
CLAIMS: dict[str, dict[str, Any]] = {
    "ada": {"name": "Ada Lovelace", "workspaces": {"acme": "owner"}},
    "ben": {"name": "Ben Franklin", "workspaces": {"acme": "member"}},
    "li": {"name": "李白", "workspaces": {"globex": "owner"}},
}
SESSIONS: dict[str, str] = {}
KEY = json.loads(Path("keys.json").read_text())["keys"][0]


async def log_in(request: Request) -> Response:
    form = await request.json()
    if form.get("user") not in PASSWORDS or form.get("password") != PASSWORDS[form["user"]]:
        return PlainTextResponse("Wrong user or password.", 401)
    session = secrets.token_urlsafe()
    SESSIONS[session] = form["user"]
    response = Response(status_code=204)
    response.set_cookie("session", session, httponly=True, secure=request.url.scheme == "https")
    return response


async def issue_token(request: Request) -> Response:
    user = SESSIONS.get(request.cookies.get("session", ""))
    if user is None:
        return PlainTextResponse("Log in first.", 401)
    claims = {"sub": user, "exp": int(time.time()) + 600, **CLAIMS[user]}
    secret = base64.urlsafe_b64decode(KEY["secret"] + "==")
    return PlainTextResponse(jwt.encode(claims, secret, "HS256", {"kid": KEY["kid"]}))


# Sharelite can also run by itself: `sharelite serve data --contracts contracts --keys keys.json --origin ...`
sharelite = create_app("data", contracts="contracts", keys="keys.json")
app = Starlette(
    routes=[
        Route("/login", log_in, methods=["POST"]),
        Route("/token", issue_token, methods=["POST"]),
        Mount("/app", StaticFiles(directory="site", html=True)),
        Mount("/", sharelite),
    ],
    lifespan=lambda app: sharelite.running(),
)
