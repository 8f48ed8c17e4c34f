"""Sharelite behind your own login, with a session cookie.

Run it in the checkout: `.venv/bin/uvicorn examples.login:app --port 8080`, then open http://127.0.0.1:8080/login
"""

import secrets
import time
from urllib.parse import parse_qsl

import jwt
from starlette.applications import Starlette
from starlette.requests import HTTPConnection, Request
from starlette.responses import HTMLResponse, RedirectResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

from sharelite.app import Identity, RoleClaim, create_app

SECRET = secrets.token_hex(32)  # in production, a fixed secret from your configuration
SESSION_SECONDS = 12 * 3600
PASSWORDS = {"ada": "lovelace", "ben": "franklin"}  # in production, your user database
ROLES: dict[str, dict[str, RoleClaim]] = {"ada": {"default": "owner"}, "ben": {"default": "reader"}}
FORM = """<!doctype html><title>Log in</title>
<form method="post"><input name="user"> <input name="password" type="password"> <button>Log in</button></form>"""


async def authenticate(token: str | None, connection: HTTPConnection) -> Identity | None:
    """Sharelite calls this for each request and each new websocket. None: not logged in."""
    try:
        session = jwt.decode(connection.cookies.get("session", ""), SECRET, algorithms=["HS256"])
    except jwt.InvalidTokenError:
        return None
    return Identity(session["sub"], workspaces=ROLES.get(session["sub"], {}), expires=session["exp"])


async def log_in(request: Request) -> Response:
    form = dict(parse_qsl((await request.body()).decode()))
    user = form.get("user", "")
    if user not in PASSWORDS or form.get("password") != PASSWORDS[user]:
        return HTMLResponse(FORM, 200 if request.method == "GET" else 401)
    session = jwt.encode({"sub": user, "exp": int(time.time()) + SESSION_SECONDS}, SECRET, algorithm="HS256")
    response = RedirectResponse("/examples/hello.html", 303)
    response.set_cookie("session", session, SESSION_SECONDS, httponly=True, secure=request.url.scheme == "https")
    return response


sharelite = create_app("data", contracts="contracts", authenticate=authenticate)
app = Starlette(
    routes=[
        Route("/login", log_in, methods=["GET", "POST"]),
        Mount("/examples", StaticFiles(directory="examples")),
        Mount("/", sharelite),
    ],
    lifespan=lambda app: sharelite.running(),
)
