"""Users log in at a real OpenID provider, npm's `oidc-provider`, and send its tokens unchanged."""

from __future__ import annotations

import base64
import hashlib
import json
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx
import pytest

from tests.support.openid_provider import openid_provider
from tests.support.server_thread import TIMEOUT, ServerThread
from tests.support.tenants import Caller

CLIENT = {"client_id": "editor", "redirect_uri": "https://app.example/"}


@pytest.fixture(scope="module")
def provider() -> Iterator[dict[str, Any]]:
    """The discovery document of a running provider."""
    with openid_provider(CLIENT["redirect_uri"]) as issuer:
        yield httpx.get(f"{issuer}/.well-known/openid-configuration", timeout=TIMEOUT).json()


def log_in(provider: dict[str, Any], user: str) -> dict[str, str]:
    """The tokens of the authorization code flow with PKCE (RFC 7636)."""
    verifier = secrets.token_urlsafe(32)
    challenge = base64.urlsafe_b64encode(hashlib.sha256(verifier.encode()).digest()).decode().rstrip("=")
    request = {"response_type": "code", "scope": "openid profile projects", "code_challenge_method": "S256"}
    with httpx.Client(base_url=provider["issuer"], timeout=TIMEOUT) as browser:
        response = browser.get(
            provider["authorization_endpoint"], params={**CLIENT, **request, "code_challenge": challenge}
        )
        for form in ({"prompt": "login", "login": user}, {"prompt": "consent"}):
            response = browser.get(browser.post(response.headers["location"], data=form).headers["location"])
        code = httpx.URL(response.headers["location"]).params["code"]
        grant = {"grant_type": "authorization_code", "code": code, "code_verifier": verifier}
        tokens: dict[str, str] = browser.post(provider["token_endpoint"], data={**CLIENT, **grant}).json()
    return tokens


def server_for(provider: dict[str, Any], folder: Path, audience: str) -> ServerThread:
    key_set = {"alg": "RS256", "jwks": provider["jwks_uri"]}
    (folder / "keys.json").write_text(
        json.dumps({"issuer": provider["issuer"], "audience": audience, "keys": [key_set]})
    )
    return ServerThread(folder / "data", keys=folder / "keys.json", personal_workspaces=True)


@pytest.mark.parametrize(("kind", "audience"), [("id_token", "editor"), ("access_token", "sharelite")])
def test_users_of_a_provider_create_and_share_projects(
    provider: dict[str, Any], tmp_path: Path, kind: str, audience: str
) -> None:  # P16
    with server_for(provider, tmp_path, audience) as server:
        ada, bob = (Caller(server, log_in(provider, user)[kind]) for user in ("ada", "bob"))
        project = ada.create(ada.do("GET", "me")["personal_workspace"], title="Harbour")
        assert (bob.titles("projects"), bob.write(project, "x")) == ([], 404)
        ada.do("PUT", f"projects/{project}/members/bob", {"role": "editor"})
        assert (bob.titles("projects"), bob.write(project, "x")) == (["Harbour"], 200)


def test_a_provider_gives_a_name_but_no_operator(provider: dict[str, Any], tmp_path: Path) -> None:  # P16
    tokens = log_in(provider, "ada")
    with server_for(provider, tmp_path, "editor") as server:
        me = Caller(server, tokens["id_token"]).do("GET", "me")
        assert (me["user"], me["name"], me["admin"]) == ("ada", "ada 王", False)
        assert Caller(server, tokens["access_token"]).status("GET", "me") == 401, "it is for another audience"
