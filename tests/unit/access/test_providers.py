"""The recipes of docs/providers.md, with tokens in the format of each provider."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import jwt
import pytest
from click.testing import CliRunner, Result
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from sharelite.access.claims import organization_workspace
from sharelite.cli.commands.token import token as command
from sharelite.common.names import is_workspace_name

GUIDE = (Path(__file__).parents[3] / "docs/providers.md").read_text("utf-8")
COGNITO = {"iss": "https://cognito-idp.eu-west-1.amazonaws.com/POOL_ID", "sub": "5f1c", "cognito:groups": ["acme"]}
KEYCLOAK = {"iss": "https://login.example/realms/main", "aud": ["sharelite", "account"], "azp": "web", "sub": "77ab"}
#: The recipe, the header, the claims, and the user and workspace that they give.
TOKENS: list[tuple[str, dict[str, str], dict[str, Any], str, str]] = [
    (
        "Auth0",
        {"typ": "at+jwt"},
        {
            "iss": "https://acme.eu.auth0.com/",
            "aud": ["https://api.example", "https://acme.eu.auth0.com/userinfo"],
            "azp": "web",
            "sub": "auth0|64f1",
            "org_id": "org_9ybsU1dN",
            "permissions": ["read", "manage:workspace"],
        },
        "auth0|64f1",
        "org_9ybsu1dn--9b7ac8f9f7e0cdf135e546c8: owner",
    ),
    (
        "Clerk",
        {"cat": "cl_B7d4PD111AAA"},
        {
            "iss": "https://clerk.app.example",
            "azp": "https://app.example",
            "sub": "user_2Xy",
            "fva": [7, -1],
            "v": 2,
            "o": {"id": "org_2AbC", "rol": "member", "slg": "acme"},
        },
        "user_2Xy",
        "org_2abc--04dc8021850a1c082714ecaa: editor",
    ),
    ("Cognito", {}, COGNITO | {"client_id": "CLIENT_ID", "token_use": "access"}, "5f1c", "acme: editor"),
    ("Cognito", {}, COGNITO | {"aud": "CLIENT_ID", "token_use": "id", "name": "Ada"}, "5f1c (Ada)", "acme: editor"),
    (
        "Entra",
        {"x5t": "k"},
        {
            "iss": "https://login.microsoftonline.com/TENANT_ID/v2.0",
            "aud": "CLIENT_ID",
            "sub": "HKZpfaHy",
            "oid": "690222be-ff1a",
            "tid": "72f988bf-86f1",
            "roles": ["Editor", "Owner"],
        },
        "690222be-ff1a",
        "72f988bf-86f1: owner",
    ),
    (
        "Firebase",
        {},
        {
            "iss": "https://securetoken.google.com/PROJECT_ID",
            "aud": "PROJECT_ID",
            "sub": "Zk3P",
            "firebase": {"identities": {}, "sign_in_provider": "password"},
            "teams": ["acme"],
        },
        "Zk3P",
        "acme: editor",
    ),
    ("Keycloak", {}, {**KEYCLOAK, "organization": ["acme"], "nbf": 0}, "77ab", "acme: editor"),
    ("Keycloak", {}, {**KEYCLOAK, "organization": {"acme": {"id": "42c3"}}}, "77ab", "acme: editor"),
    (
        "Supabase",
        {},
        {
            "iss": "https://PROJECT_ID.supabase.co/auth/v1",
            "aud": "authenticated",
            "role": "authenticated",
            "sub": "123e",
            "app_metadata": {"provider": "email", "teams": [17]},
            "user_metadata": {"full_name": "李华", "teams": ["other"]},
        },
        "123e (李华)",
        "17: editor",
    ),
]


@pytest.fixture(scope="module")
def keys() -> dict[str, Any]:
    return {"RS256": rsa.generate_private_key(65537, 2048), "ES256": ec.generate_private_key(ec.SECP256R1())}


@pytest.mark.parametrize("sample", TOKENS, ids=[each[0] for each in TOKENS])
def test_a_recipe_accepts_only_the_tokens_of_its_application(
    tmp_path: Path, keys: dict[str, Any], sample: tuple[Any, ...]
) -> None:  # P16, P40, P42
    provider, header, claims, user, workspace = sample
    (entry,) = json.loads(re.findall(rf"## {provider}\n.*?```json(.*?)```", GUIDE, re.DOTALL)[0])["keys"]
    public = [jwt.get_algorithm_by_name(alg).to_jwk(key.public_key(), as_dict=True) for alg, key in keys.items()]
    (tmp_path / "jwks.json").write_text(json.dumps({"keys": [key | {"kid": "k"} for key in public]}))
    (tmp_path / "keys.json").write_text(json.dumps({"keys": [entry | {"jwks": "jwks.json"}]}))

    def explain(**changed: str) -> Result:
        token = jwt.encode(claims | changed | {"exp": 4e9}, keys[entry["alg"]], entry["alg"], {"kid": "k", **header})
        return CliRunner().invoke(command, ["--key", str(tmp_path / "keys.json"), "--explain", "-"], token)

    assert explain().output.splitlines() == [
        "verified by: key set jwks.json",
        f"user: {user}",
        "expires: 2096-10-02 07:06:40 UTC",
        f"workspace {workspace}",
    ]
    for name in ("iss", next(name for name in ("aud", "client_id", "azp") if name in claims)):
        refused = explain(**{name: "other"})
        assert refused.exit_code == 1 and f"`{name}` is 'other'" in refused.output


def test_an_organization_cannot_choose_the_workspace_of_another() -> None:  # P42
    ids = ["acme", "Acme", "/acme", organization_workspace("Acme"), "default", "personal-1", "公司", "a" * 65, "a" * 66]
    names = set(map(organization_workspace, ids))
    assert len(names) == len(ids) and all(map(is_workspace_name, names))
    assert not any(name == "default" or name.startswith("personal-") for name in names)
