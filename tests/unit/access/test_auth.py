"""Tokens: which are accepted, which are rejected, and which role they give."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import hmac
import json
import socket
import threading
import time
from collections.abc import Iterator, Mapping
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey, generate_private_key
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from sharelite.access import tokens
from sharelite.access.auth import Identity
from sharelite.access.key_file import KeysInvalid
from sharelite.access.tokens import Grants, Keyring, issue, load_keys
from sharelite.common.errors import TokenTooLarge, Unauthenticated
from sharelite.common.model import GrantedRole

PLAN = "a0" * 16
SECRET = b"0123456789abcdef0123456789abcdef"
HS256 = {"kid": "main", "alg": "HS256", "secret": base64.urlsafe_b64encode(SECRET).decode()}


def keyring(folder: Path, *entries: Mapping[str, Any], **more: Any) -> Keyring:
    path = folder / "keys.json"
    path.write_text(json.dumps({"keys": entries or (HS256,), **more}))
    return load_keys(path)


def identify(ring: Keyring, token: str) -> Identity:
    return asyncio.run(ring.identify(token))


def signed(
    claims: Mapping[str, Any], headers: Mapping[str, Any] | None = None, key: Any = SECRET, alg: str = "HS256"
) -> str:
    whole = {"sub": "ada", "exp": int(time.time()) + 600, **claims}
    kept = {name: value for name, value in whole.items() if value is not None}
    return jwt.encode(kept, key, algorithm=alg, headers={"kid": "main", **(headers or {})})


def raw(header: str, claims: str, signature: bytes = b"") -> str:
    parts = (header.encode(), claims.encode(), signature)
    return ".".join(base64.urlsafe_b64encode(part).rstrip(b"=").decode() for part in parts)


@pytest.fixture(scope="module")
def rsa() -> RSAPrivateKey:
    return generate_private_key(65537, 2048)


def jwks(key: RSAPrivateKey) -> dict[str, Any]:
    return {"keys": [{**jwt.get_algorithm_by_name("RS256").to_jwk(key.public_key(), as_dict=True), "kid": "r1"}]}


def test_a_token_issued_by_the_server_is_accepted(tmp_path: Path) -> None:  # P1
    ring = keyring(tmp_path)
    ada = identify(ring, issue(ring.keys["main"], "main", "ada", Grants({"team": "editor"}), 60, "Ada 李"))
    assert (ada.user, ada.name, ada.workspaces, ada.admin) == ("ada", "Ada 李", {"team": "editor"}, False)
    assert ada.expires is not None and ada.expires > time.time()


def test_a_public_ed25519_key_verifies_tokens(tmp_path: Path) -> None:  # P1
    private = Ed25519PrivateKey.generate()
    pem = private.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    public = private.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode()
    signer = keyring(tmp_path, {"kid": "e", "alg": "EdDSA", "private": pem})
    token = issue(signer.keys["e"], "e", "ada", Grants(admin=True), 60)
    assert identify(keyring(tmp_path, {"kid": "e", "alg": "EdDSA", "public": public}), token).admin


def test_a_key_set_is_read_from_a_file_beside_the_key_file(tmp_path: Path, rsa: RSAPrivateKey) -> None:  # P1
    (tmp_path / "login.json").write_text(json.dumps(jwks(rsa)))
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": "login.json"})
    assert identify(ring, signed({}, {"kid": "r1"}, rsa, "RS256")).user == "ada"


@pytest.fixture
def login(rsa: RSAPrivateKey) -> Iterator[tuple[str, list[str]]]:
    """An external identity provider that serves its key set, and the requests it received."""
    requests: list[str] = []

    class Login(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            requests.append(self.path)
            body = json.dumps(jwks(rsa)).encode()
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_: Any) -> None:
            pass

    with HTTPServer(("127.0.0.1", 0), Login) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}/jwks", requests
        server.shutdown()
        thread.join()


def test_a_key_set_is_fetched_once_however_many_unknown_kids_come(
    tmp_path: Path, rsa: RSAPrivateKey, login: tuple[str, list[str]]
) -> None:  # P1
    address, requests = login
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": address})
    assert identify(ring, signed({}, {"kid": "r1"}, rsa, "RS256")).user == "ada"
    for number in range(5):
        with pytest.raises(Unauthenticated):
            identify(ring, signed({}, {"kid": f"unknown{number}"}, rsa, "RS256"))
    assert requests == ["/jwks"]


def test_a_withdrawn_key_is_trusted_for_minutes_and_without_the_key_set_for_an_hour(
    tmp_path: Path, rsa: RSAPrivateKey, monkeypatch: pytest.MonkeyPatch
) -> None:  # P10
    now = time.monotonic()
    monkeypatch.setattr("sharelite.access.tokens.time.monotonic", lambda: now)
    keys = tmp_path / "login.json"
    token = signed({}, {"kid": "r1"}, rsa, "RS256")
    keys.write_text(json.dumps(jwks(rsa)))
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": "login.json"})
    assert identify(ring, token).user == "ada"
    keys.unlink()
    now += tokens.MAX_KEY_AGE_SECONDS - 1
    assert identify(ring, token).user == "ada", "the key set is unavailable"
    now += tokens.REFRESH_SECONDS
    with pytest.raises(Unauthenticated):
        identify(ring, token)
    keys.write_text(json.dumps(jwks(rsa)))
    now += tokens.REFRESH_SECONDS
    assert identify(ring, token).user == "ada"
    keys.write_text(json.dumps({"keys": []}))
    now += tokens.LIFETIME_SECONDS - 1
    assert identify(ring, token).user == "ada", "the key set is too recent to be fetched again"
    now += 1
    with pytest.raises(Unauthenticated):
        identify(ring, token)


@pytest.mark.parametrize(
    ("what", "claims"),
    [
        ("no exp", {"exp": None}),
        ("expired five minutes ago", {"exp": int(time.time()) - 300}),
        ("valid tomorrow", {"nbf": int(time.time()) + 86_400}),
        ("for another audience", {"aud": "another service"}),
        ("no user", {"sub": None}),
        ("a user that is a fraction", {"sub": 7.5}),
        ("a user that is a boolean", {"sub": True}),
        ("exp in milliseconds", {"exp": int(time.time() * 1000)}),
        ("a user with a line break", {"sub": "ada\nbob"}),
        ("the name of those without a token", {"sub": "anonymous"}),
        ("the user of a link", {"sub": "visitor:1"}),
        ("a malformed role", {"projects": {PLAN: "no name"}}),
        ("a role that is a list", {"projects": {PLAN: ["owner"]}}),
        ("a pattern of projects", {"projects": {"team-*": "owner"}}),
        ("a pattern of workspaces", {"workspaces": {"*": "owner"}}),
        ("a member of a project", {"projects": {PLAN: "member"}}),
        ("admin as a text", {"admin": "false"}),
        ("exp beyond all numbers", {"exp": float("inf")}),
    ],
)
def test_a_token_with_wrong_claims_is_rejected(tmp_path: Path, what: str, claims: dict[str, Any]) -> None:  # P1
    with pytest.raises(Unauthenticated, match="^a valid token is required$"):
        identify(keyring(tmp_path), signed(claims))


def forged(rsa: RSAPrivateKey) -> dict[str, str]:
    good = signed({})
    exp = int(time.time()) + 600
    public = rsa.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    claims = json.dumps({"sub": "ada", "exp": exp, "admin": True})
    twins = f'{{"sub":"ada","sub":"root","exp":{exp},"admin":true}}'
    head = '{"alg":"HS256","kid":"main"}'
    return {
        "alg none": raw('{"alg":"none","kid":"main"}', claims),
        "alg None in another spelling": raw('{"alg":"nOnE"}', claims),
        "public key used as a secret": jwt.api_jws.PyJWS().encode(claims.encode(), b"x" * 32, headers={"kid": "r1"}),
        "signature cut off": good.rsplit(".", 1)[0] + ".",
        "signature shortened": good[:-4],
        "another secret": signed({}, key=b"f" * 32),
        "kid is a path": signed({}, {"kid": "../../dev/null"}),
        "kid is SQL": signed({}, {"kid": "' UNION SELECT 'x"}),
        "kid is an address": signed({}, {"kid": "http://127.0.0.1:9/k"}),
        "kid of the key set": signed({}, {"kid": "r1"}),
        "brings its own key": signed({}, {"jwk": {"kty": "oct", "k": "ZmZm" * 11}}, b"f" * 33),
        "names its own key set": signed({}, {"jku": "http://127.0.0.1:9/jwks"}, b"f" * 32),
        "critical extension": signed({}, {"crit": ["exp"]}),
        "a claim twice": jwt.api_jws.PyJWS().encode(twins.encode(), SECRET, headers={"kid": "main"}),
        "alg twice": raw('{"alg":"none","alg":"HS256","kid":"main"}', claims),
        "deep header": raw("[" * 3000, claims),
        "not base64": "ä.ö.ü",
        "empty": "",
        "two dots": "..",
        "not an object": raw("[]", claims),
        "no algorithm": raw('{"kid":"main"}', claims),
        "public key itself": public.decode(),
        "unsigned": raw(head, claims, b"0" * 32),
    }


def test_every_forged_token_gets_the_same_error(tmp_path: Path, rsa: RSAPrivateKey) -> None:  # P1
    (tmp_path / "login.json").write_text(json.dumps(jwks(rsa)))
    ring = keyring(tmp_path, HS256, {"alg": "RS256", "jwks": "login.json"})
    assert identify(ring, signed({})).user == "ada"
    accepted = []
    answers = set()
    for what, token in forged(rsa).items():
        try:
            identify(ring, token)
            accepted.append(what)
        except Unauthenticated as rejected:
            answers.add(str(rejected))
    assert (accepted, answers) == ([], {"a valid token is required"})


def test_a_secret_is_never_used_to_check_a_token_of_an_asymmetric_key(tmp_path: Path, rsa: RSAPrivateKey) -> None:  # P1
    public = rsa.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    (tmp_path / "login.json").write_text(json.dumps(jwks(rsa)))
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": "login.json"})
    claims = json.dumps({"sub": "ada", "exp": time.time() + 60, "projects": {}})
    head = raw('{"alg":"HS256","kid":"r1"}', claims).rsplit(".", 1)[0]
    mac = base64.urlsafe_b64encode(hmac.new(public, head.encode(), hashlib.sha256).digest()).rstrip(b"=").decode()
    with pytest.raises(Unauthenticated):
        identify(ring, f"{head}.{mac}")


def test_a_token_that_was_accepted_is_rejected_once_it_expires(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:  # P1
    ring = keyring(tmp_path, HS256)
    token = signed({"exp": int(time.time()) - 1})
    assert identify(ring, token) is identify(ring, token)
    for module in ("auth", "claims"):
        monkeypatch.setattr(f"sharelite.access.{module}.LEEWAY_SECONDS", 0)
    with pytest.raises(Unauthenticated):
        identify(ring, token)


def test_a_token_that_was_accepted_is_rejected_once_its_key_is_replaced(
    tmp_path: Path, rsa: RSAPrivateKey, monkeypatch: pytest.MonkeyPatch
) -> None:  # P1
    (tmp_path / "login.json").write_text(json.dumps(jwks(rsa)))
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": "login.json"})
    token = signed({}, {"kid": jwks(rsa)["keys"][0]["kid"]}, rsa, "RS256")
    assert identify(ring, token).user == "ada"
    (tmp_path / "login.json").write_text(json.dumps(jwks(generate_private_key(65537, 2048))))
    later = time.monotonic() + tokens.LIFETIME_SECONDS
    monkeypatch.setattr("sharelite.access.tokens.time.monotonic", lambda: later)
    with pytest.raises(Unauthenticated):
        identify(ring, token)


def test_clocks_can_differ_by_30_seconds(tmp_path: Path) -> None:  # P1
    ring = keyring(tmp_path)
    now = int(time.time())
    assert identify(ring, signed({"exp": now - 20, "nbf": now + 20, "iat": now + 20})).user == "ada"


def test_an_audience_in_the_key_file_is_required(tmp_path: Path) -> None:  # P1
    ring = keyring(tmp_path, audience="sharelite")
    assert identify(ring, signed({"aud": "sharelite"})).user == "ada"
    with pytest.raises(Unauthenticated):
        identify(ring, signed({}))


def test_a_token_with_only_a_user_is_valid_and_grants_nothing(tmp_path: Path) -> None:  # P2
    ada = identify(keyring(tmp_path), signed({}))
    assert (ada.project_role(PLAN), ada.workspace_role("default"), ada.admin) == (None, None, False)


def test_an_oversized_token_is_refused_with_that_reason(tmp_path: Path) -> None:  # P1
    projects = {f"{number:032x}": "editor" for number in range(150)}
    with pytest.raises(TokenTooLarge, match="too long.*8,192.*members"):
        identify(keyring(tmp_path), signed({"projects": projects}))


def test_a_token_can_grant_a_role_of_the_contract_with_parameters(tmp_path: Path) -> None:  # P30
    claims = {"projects": {PLAN: {"role": "contractor", "layers": ["L3"]}}, "workspaces": {"acme": "guest"}}
    eva = identify(keyring(tmp_path), signed(claims))
    assert eva.project_role(PLAN) == GrantedRole("contractor", '{"layers":["L3"]}')
    assert eva.workspace_role("acme") == GrantedRole("guest")


@pytest.mark.parametrize(
    "role",
    [["guest"], "", "custom", "member", {}, {"role": 3}, {"role": "editor", "a": 1}, {"role": "guest", "user": "bob"}],
    ids=repr,
)
def test_a_token_with_a_malformed_role_is_rejected(tmp_path: Path, role: Any) -> None:  # P1, P30
    with pytest.raises(Unauthenticated):
        identify(keyring(tmp_path), signed({"projects": {PLAN: role}}))


@pytest.mark.parametrize("is_trusted", [True, False])
def test_a_provider_names_operators_only_if_the_key_file_allows_it(
    tmp_path: Path, rsa: RSAPrivateKey, is_trusted: bool
) -> None:  # P16
    (tmp_path / "login.json").write_text(json.dumps(jwks(rsa)))
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": "login.json", "admin": is_trusted})
    ada = identify(ring, signed({"admin": True, "workspaces": {"acme": "reader"}}, {"kid": "r1"}, rsa, "RS256"))
    assert (ada.admin, ada.workspaces) == (is_trusted, {"acme": "reader"})


def test_claims_that_a_provider_uses_differently_grant_nothing(tmp_path: Path, rsa: RSAPrivateKey) -> None:  # P16
    (tmp_path / "login.json").write_text(json.dumps(jwks(rsa)))
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": "login.json"})
    claims = {"projects": ["a", "b"], "name": "Ada\nLovelace"}
    ada = identify(ring, signed(claims, {"kid": "r1", "x5t": "abc"}, rsa, "RS256"))
    assert (ada.user, ada.name, ada.projects) == ("ada", "Ada Lovelace", {})


def test_several_providers_can_use_the_same_kid(tmp_path: Path, rsa: RSAPrivateKey) -> None:  # P16
    other = generate_private_key(65537, 2048)
    providers = {"a": rsa, "b": other, "c": other}
    for name, key in providers.items():
        (tmp_path / name).write_text(json.dumps(jwks(key)))
    ring = keyring(tmp_path, *[{"alg": "RS256", "jwks": name, "prefix": name, "issuer": name} for name in providers])
    for name, key in providers.items():
        assert identify(ring, signed({"iss": name}, {"kid": "r1"}, key, "RS256")).user == f"{name}ada"
    with pytest.raises(Unauthenticated):
        identify(ring, signed({"iss": "b"}, {"kid": "r1"}, rsa, "RS256"))


def test_the_users_of_several_providers_differ(tmp_path: Path, rsa: RSAPrivateKey) -> None:  # P16
    (tmp_path / "login.json").write_text(json.dumps(jwks(rsa)))
    one, other = ({"alg": "RS256", "jwks": "login.json", "prefix": prefix} for prefix in ("a:", "b:"))
    assert identify(keyring(tmp_path, one, other), signed({}, {"kid": "r1"}, rsa, "RS256")).user == "a:ada"
    for prefix in ("", "a:", "a:b"):
        with pytest.raises(KeysInvalid, match="give each a `prefix`"):
            keyring(tmp_path, one, {**other, "jwks": "other.json", "prefix": prefix})


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ({"kid": "k", "alg": "HS256", "secret": "c2hvcnQ"}, "32 bytes"),
        (HS256 | {"alg": "none"}, "one of HS256"),
        ({"kid": "k", "alg": "HS256"}, "exactly one of `secret`"),
        (HS256 | {"jwks": "login.json"}, "exactly one of `secret`"),
        (HS256 | {"secret": "a secret that is not encoded! " * 4}, "base64url"),
        (HS256 | {"audiance": "app"}, r"unknown field `audiance` - at `\$.keys\[0\]`"),
        (HS256 | {"admin": "false"}, r"keys\[0\].admin"),
        (HS256 | {"prefix": "visitor:"}, "reserved"),
        ({**HS256, "organizations": {"claim": "org", "roles": {"a": "owner"}}}, "`role_claim` with `roles`"),
        ({"alg": "HS256", "secret": HS256["secret"]}, "`kid` is missing"),
        ({"kid": "k", "alg": "RS256", "jwks": "login.json"}, "remove `kid`"),
        ({"alg": "HS256", "jwks": "login.json"}, "RS256"),
        ({"alg": "RS256", "jwks": "http://login.example/jwks"}, "https"),
        ({"kid": "k", "alg": "EdDSA", "public": "no key"}, "keys.json"),
    ],
)
def test_the_error_for_an_invalid_key_file_has_the_reason(
    tmp_path: Path, entry: dict[str, str], message: str
) -> None:  # P1
    with pytest.raises(KeysInvalid, match=message):
        keyring(tmp_path, entry)


def test_duplicate_kids_and_missing_files_are_reported(tmp_path: Path) -> None:  # P1
    with pytest.raises(KeysInvalid, match="a different `kid` for each"):
        keyring(tmp_path, HS256, HS256)
    with pytest.raises(KeysInvalid, match="file not found"):
        load_keys(tmp_path / "nowhere.json")


def test_concurrent_requests_share_one_key_set_download(
    tmp_path: Path, rsa: RSAPrivateKey, login: tuple[str, list[str]]
) -> None:  # P1
    address, requests = login
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": address})
    token = signed({}, {"kid": "r1"}, rsa, "RS256")

    async def identify_many() -> list[Identity]:
        return await asyncio.gather(*[ring.identify(token) for _ in range(5)])

    assert [identity.user for identity in asyncio.run(identify_many())] == ["ada"] * 5 and requests == ["/jwks"]


def test_a_key_set_is_fetched_even_if_the_client_that_caused_it_disconnects(
    tmp_path: Path, rsa: RSAPrivateKey, login: tuple[str, list[str]]
) -> None:  # P10
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": login[0]})

    async def scenario() -> Identity:
        unknown_key = asyncio.create_task(ring.identify(signed({}, {"kid": "unknown"}, rsa, "RS256")))
        await asyncio.sleep(0)
        unknown_key.cancel()
        await asyncio.wait([unknown_key])
        return await ring.identify(signed({}, {"kid": "r1"}, rsa, "RS256"))

    assert asyncio.run(scenario()).user == "ada"


@pytest.mark.slow
def test_a_known_key_does_not_wait_for_a_slow_identity_provider(
    tmp_path: Path, rsa: RSAPrivateKey, login: tuple[str, list[str]], monkeypatch: pytest.MonkeyPatch
) -> None:  # P10
    monkeypatch.setattr(tokens, "LIFETIME_SECONDS", 0)
    monkeypatch.setattr(tokens, "REFRESH_SECONDS", 0)
    ring = keyring(tmp_path, {"alg": "RS256", "jwks": login[0]})
    token = signed({}, {"kid": "r1"}, rsa, "RS256")
    assert identify(ring, token).user == "ada"
    address = urlsplit(login[0])
    with socket.create_connection((address.hostname, address.port)):  # the provider serves one connection at a time
        started = time.monotonic()
        assert identify(ring, token).user == "ada"
        assert time.monotonic() - started < tokens.DOWNLOAD_SECONDS / 2


def test_unknown_and_repeated_members_of_the_key_file_are_refused(tmp_path: Path) -> None:  # P41
    with pytest.raises(KeysInvalid, match="unknown field `prefix`"):
        keyring(tmp_path, prefix="a:")
    (tmp_path / "keys.json").write_text('{"keys": [], "keys": []}')
    with pytest.raises(KeysInvalid, match="'keys' occurs twice"):
        load_keys(tmp_path / "keys.json")


def test_the_users_of_services_with_shared_secrets_differ(tmp_path: Path) -> None:  # P41
    prefixes = {"main": "", "staff": "staff:", "next": "staff:", "shop": "shop:"}
    ring = keyring(tmp_path, *[HS256 | {"kid": kid, "prefix": prefix} for kid, prefix in prefixes.items()])
    users = [identify(ring, signed({"sub": 1001, "admin": True}, {"kid": kid})) for kid in prefixes]
    assert [each.user for each in users] == ["1001", "staff:1001", "staff:1001", "shop:1001"]
    assert [each.admin for each in users] == [True, False, False, False]
    assert not identify(keyring(tmp_path, {**HS256, "admin": False}), signed({"admin": True})).admin


def test_unusable_keys_of_a_key_set_are_skipped(tmp_path: Path, rsa: RSAPrivateKey) -> None:  # P16
    (good,) = jwks(rsa)["keys"]
    odd = [None, {}, {"kty": "AKP", "kid": "r1"}, {"kty": "EC", "kid": "r1"}, good | {"n": 7}, good | {"key_ops": 1}]
    encrypting = [good | {"kid": "e", "use": "enc"}, good | {"kid": "e", "key_ops": ["encrypt"]}]
    (tmp_path / "login.json").write_text(json.dumps({"keys": [*odd, *encrypting, good], "more": 1}))
    ring = keyring(tmp_path, HS256, {"alg": "RS256", "jwks": "login.json"})
    assert identify(ring, signed({}, {"kid": "r1", "jku": "https://a.example"}, rsa, "RS256")).user == "ada"
    assert identify(ring, jwt.encode({"sub": "no kid", "exp": time.time() + 60}, rsa, "RS256")).user == "no kid"
    with pytest.raises(Unauthenticated):
        identify(ring, signed({}, {"kid": "e"}, rsa, "RS256"))


@pytest.mark.parametrize(
    ("claims", "logged"),
    [
        ({"workspaces": '{"acme": "editor"}', "projects": []}, None),
        ({"workspaces": {"acme": "editor", "org_2AbC": "editor"}}, "org_2AbC"),
        ({"workspaces": {"acme": "editor", "other": None}}, "other"),
        ({"projects": ["a"]}, "projects"),
        ({"projects": {PLAN: 1}}, PLAN),
        ({"admin": "yes"}, "admin"),
    ],
)
def test_an_odd_claim_of_a_provider_leaves_the_other_grants(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, claims: dict[str, Any], logged: str | None
) -> None:  # P40
    caplog.set_level("INFO")
    ada = identify(keyring(tmp_path, HS256 | {"prefix": "a:"}), signed({"workspaces": {"acme": "editor"}} | claims))
    assert (ada.workspaces, ada.projects, ada.admin) == ({"acme": "editor"}, {}, False)
    assert logged in caplog.text if logged else not caplog.text


def test_a_malformed_restriction_is_not_ignored(tmp_path: Path) -> None:  # P30
    claims = {"workspaces": {"acme": "reader"}, "projects": {PLAN: {"rol": "guest"}}}
    with pytest.raises(Unauthenticated):
        identify(keyring(tmp_path, HS256 | {"prefix": "a:"}), signed(claims))


def test_the_log_says_why_tokens_are_refused_but_cannot_be_flooded(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, rsa: RSAPrivateKey
) -> None:  # P11, P40
    caplog.set_level("INFO")
    ring = keyring(tmp_path, HS256, {"alg": "RS256", "jwks": "missing.json"}, audience="app", issuer="login")
    usual = {"aud": "app", "iss": "login"}
    wrong = {
        "`aud` is 'account'": signed(usual | {"aud": "account", "azp": "app", "client_id": "app"}),
        "`iss` is 'login/'": signed(usual | {"iss": "login/"}),
        "has expired": signed({**usual, "exp": 1}),
        "`kid` 'other'": signed(usual, {"kid": "other"}),
        "cannot be loaded": signed(usual, {"kid": "r1"}, rsa, "RS256"),
        "signature does not match": signed(usual, key=b"f" * 32),
        "not a signed JWT": "an-opaque-secret",
    }
    for reason, token in [*wrong.items(), *[("", signed(usual, {"kid": str(number)})) for number in range(50)]]:
        with pytest.raises(Unauthenticated):
            identify(ring, token)
        assert reason in caplog.messages[-1] and token not in caplog.text
    assert caplog.text.count("token refused") == tokens.LOGGED_PER_MINUTE
