"""The write check where it meets batches, preconditions, triggers, earlier contracts and its limits (SPEC P)."""

from __future__ import annotations

import copy
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from sharelite.access.roles import granted_role
from sharelite.common.model import Mutation, Outcome, Rejection
from sharelite.pipeline.schema_change import schema_change
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import plan
from sharelite.schema.evolution.renames import match_names
from sharelite.sync.mutations import scope_check, scope_rows
from sharelite.sync.mutations.write_rights import authorize_mutation
from sharelite.sync.wire_format import decode_push
from tests.support.building_site import MARKER, MEMBERS, ROWS, SITE, TEXT, reference, table
from tests.support.write_pipelines import code, new_pipeline, rows, run_batch, trace_statements

Change = Callable[[dict[str, Any]], object]
BUILD = ["u", "element", ["wall"], {"status": "built"}]


class Site:
    """The building site in a pipeline. `change` edits a copy of its contract."""

    def __init__(self, folder: Path, change: Change) -> None:
        self.folder = folder
        self.document = copy.deepcopy(SITE)
        change(self.document)
        self.first = Contract.parse(self.document)
        self.pipeline = new_pipeline(folder, self.document)
        assert self.push("ed", *ROWS).kind == "committed"

    def mutation(self, user: str, *changes: Any, **more: Any) -> Mutation:
        role = granted_role(MEMBERS[user]["role"], MEMBERS[user].get("parameters", {}))
        return authorize_mutation(decode_push(json.dumps({"changes": changes, **more}), user), role, "acme")

    def batch(self, *mutations: Mutation) -> list[Outcome]:
        answers = run_batch(self.pipeline, mutations).answers
        assert all(isinstance(answer, Outcome) for answer in answers), answers
        return [answer for answer in answers if isinstance(answer, Outcome)]

    def push(self, user: str, *changes: Any, **more: Any) -> Outcome:
        return self.batch(self.mutation(user, *changes, **more))[0]

    def rejection(self, *changes: Any, **more: Any) -> Rejection:
        """What the contractor is told. It has the marker only where the push has it."""
        rejection = self.push("con", *changes, **more).rejection
        assert rejection is not None
        assert MARKER not in repr(rejection) or MARKER in repr((changes, more))
        return rejection

    def upgrade(self, change: Change) -> None:
        change(self.document)
        contract = Contract.parse(self.document)
        names = match_names(self.first.tables, contract.tables)
        upgrade = plan(self.first, contract, names)
        self.pipeline.change_schema(schema_change(contract, upgrade.steps, upgrade.to_check, names), "ada")


@pytest.fixture
def create(tmp_path: Path) -> Iterator[Callable[[Change], Site]]:
    sites: list[Site] = []

    def create(change: Change) -> Site:
        sites.append(Site(tmp_path, change))
        return sites[0]

    yield create
    for site in sites:
        site.pipeline.close()


@pytest.fixture
def site(create: Callable[[Change], Site]) -> Site:
    return create(lambda document: None)


def element(document: dict[str, Any]) -> dict[str, Any]:
    items: dict[str, Any] = document["properties"]["element"]["items"]
    return items


def with_triggers(**bodies: str) -> Change:
    triggers = {name: f'CREATE TRIGGER "{name}" {body}' for name, body in bodies.items()}
    return lambda document: document.update({"x-sql": {"triggers": triggers}})


def test_each_mutation_of_a_batch_sees_the_ones_before(site: Site) -> None:  # P7
    outcomes = site.batch(
        site.mutation("con", ["i", "folder", ["new"], {"parent": "details"}]),
        site.mutation("con", ["i", "folder", ["inner"], {"parent": "new"}]),
        site.mutation("ed", ["u", "folder", ["details"], {"parent": "secret-root"}]),
        site.mutation("con", ["u", "folder", ["inner"], {"name": "mine"}]),
        site.mutation("con", BUILD),
    )
    assert [each.rejection and each.rejection.code for each in outcomes] == [None, None, None, "not_found", None]


@pytest.mark.parametrize("key", ["pipe", "nothing"])
def test_a_row_outside_the_scope_is_like_a_missing_one(site: Site, key: str) -> None:  # P38
    skipping = site.push("con", ["u", "element", [key], {"status": "built"}], BUILD, missing="skip")
    assert (skipping.kind, skipping.skipped) == ("committed", (0,))
    deleting = site.push("con", BUILD, ["d", "element", [key]])
    assert (deleting.kind, deleting.skipped) == ("no_op", (1,))
    assert site.rejection(["u", "element", [key], {}]).code == "not_found"
    assert site.rejection(["u", "element", [key], {"status": 1}]).code == "invalid"
    assert site.rejection(expect=[["=", "element", [key], {"layer": "pipes"}]]).code == "conflict"
    assert site.push("con", expect=[["absent", "element", [key]]]).kind == "no_op"
    assert rows(site.folder, "SELECT status FROM element WHERE id='pipe'") == [(None,)]


def test_a_delete_is_reported_only_if_the_row_may_still_exist(site: Site) -> None:  # P38
    site.push("ed", ["i", "element", ["new"], {"storey": "S1"}], ["i", "comment", ["on new"], {"element": "new"}])
    changes = [["d", "element", [key]] for key in ("nothing", "roof", "new")]
    cascaded = ["d", "comment", ["on new"]]
    outcome = site.push("ed", *changes, cascaded, only={"element": {"storey": "S1"}})
    assert (outcome.kind, outcome.skipped) == ("committed", (1,))


def test_skipped_operations_keep_their_index_under_an_earlier_contract(site: Site) -> None:  # M9
    site.upgrade(lambda document: document["properties"].pop("secret_invoice"))
    changes = [["d", "secret_invoice", ["secret-1"]], BUILD, ["u", "element", ["nothing"], {}]]
    assert site.push("ed", *changes, missing="skip", contract=site.first.hash).skipped == (2,)


def test_hidden_names_are_like_unknown_ones(site: Site) -> None:  # P32
    def answers(table: str, column: str) -> list[Rejection]:
        return [
            site.rejection(["u", "element", ["wall"], {column: "secret 100"}]),
            site.rejection(["u", "element", ["wall"], {column: 1}]),
            site.rejection(expect=[["=", "element", ["wall"], {column: "secret 100"}]]),
            site.rejection(["d", table, []]),
            site.rejection(expect=[["since", table, ["secret-1"], 0]]),
            site.rejection(BUILD, only={table: True, "element": {column: "x"}}),
        ]

    unknown = repr(answers("secret_invoicx", "secret_cosx"))
    assert repr(answers("secret_invoice", "secret_cost")) == unknown.replace("icx", "ice").replace("cosx", "cost")


def test_naming_a_hidden_row_does_not_confirm_that_a_delete_reaches_it(site: Site) -> None:  # P38
    site.push("ed", ["i", "comment", ["private"], {"element": "roof", "private": True}])
    guesses = [site.rejection(["d", "comment", [key]], ["d", "element", ["roof"]]) for key in ("private", "other")]
    assert guesses[0] == guesses[1] == Rejection("forbidden", scope_check.SIDE_EFFECTS["forbidden"])


def test_a_role_learns_no_unique_values_of_what_it_cannot_change(site: Site) -> None:  # P38
    taken, free = [site.push("gus", ["u", "element", ["wall"], {"code": each}]) for each in ("secret code", "free")]
    assert (code(taken), taken.rejection) == ("forbidden", free.rejection)


def test_a_retry_gets_the_recorded_answer_under_any_selection(site: Site) -> None:  # M3
    changes = [["u", "element", ["roof"], {"status": "built"}], BUILD]
    more = {"id": ["c" * 32, 1], "missing": "skip"}
    first = site.push("con", *changes, only={"element": {"storey": "S1"}}, **more)
    assert first.skipped == (0,)
    assert site.push("con", *changes, **more) == first


def test_a_role_that_is_gone_gives_a_recorded_rejection(site: Site) -> None:  # P28
    first = site.mutation("con", BUILD, id=["c" * 32, 1])
    site.upgrade(lambda document: document["x-access"].pop("contractor"))
    outcomes = site.batch(first, site.mutation("con", BUILD, contract=site.first.hash))
    assert [code(each) for each in outcomes] == ["forbidden", "forbidden"]
    assert site.batch(replace(first, role=None)) == outcomes[:1]


def test_a_full_list_is_reported_without_a_count(create: Callable[[Change], Site]) -> None:  # P32
    site = create(
        lambda document: document["x-access"]["contractor"].update({"element.checks": {"read": {"done": False}}})
    )
    site.push("ed", *[["i", "element.checks", ["roof", str(n)], {"_order": f"a{n}", "done": True}] for n in range(5)])
    rejection = site.rejection(["i", "element.checks", ["roof", "mine"], {"_order": "a6"}])
    assert rejection.message == "element.checks must have at most 5 items, including any that are hidden from you"


@pytest.mark.parametrize(
    "rule",
    [
        {"not": {"required": ["code"]}},
        {"dependentSchemas": {"code": {"properties": {"secret_cost": {"const": "0"}}}}},
        {"dependentRequired": {"code": ["secret_cost"]}},
    ],
)
def test_validation_errors_quote_nothing_hidden(site: Site, rule: Any) -> None:  # P32
    site.push("ed", ["d", "element", ["secret-safe"]])
    site.upgrade(lambda document: element(document).update(rule))
    changes = [["u", "element", [key], {"code": key}] for key in ("wall", "roof")]
    assert MARKER in repr(site.push("ed", *changes).rejection)
    assert site.rejection(*changes).code == "invalid"


def test_errors_about_visible_values_stay_as_they_are(site: Site) -> None:
    change = ["u", "element", ["wall"], {"status": "lost"}]
    assert site.rejection(change) == site.push("ed", change).rejection


def test_a_hidden_row_that_blocks_a_delete_is_not_named(create: Callable[[Change], Site]) -> None:  # P32
    site = create(lambda document: document["properties"].update(secret_lien=table({"element": reference("element")})))
    site.push("ed", ["i", "secret_lien", ["secret-1"], {"element": "roof"}])
    rejection = site.rejection(["d", "element", ["roof"]])
    assert (rejection.code, rejection.errors) == ("reference", ())


def test_a_reference_to_a_hidden_table_cannot_be_set(create: Callable[[Change], Site]) -> None:  # P32
    site = create(lambda document: element(document)["properties"].update(bill=reference("secret_invoice")))
    site.push("ed", ["i", "secret_invoice", ["b1"], {}])
    existing, missing = [site.rejection(["u", "element", ["wall"], {"bill": key}]) for key in ("b1", "b2")]
    assert (existing.code, existing) == ("reference", missing)


def test_a_reference_to_a_unique_value_is_checked_before_and_after(create: Callable[[Change], Site]) -> None:  # P7
    def change(document: dict[str, Any]) -> None:
        link = {"references": {"table": "element", "column": "code"}, "onUpdate": "cascade"}
        document["properties"]["label"] = table({"code": TEXT | {"x-sql": link}})
        document["x-access"]["contractor"]["label"] = {"write": {"code": "$readable"}}

    site = create(change)
    assert (
        site.push("con", ["u", "element", ["wall"], {"code": "A"}], ["i", "label", ["l"], {"code": "A"}]).version == 3
    )
    assert site.push("con", ["u", "element", ["wall"], {"code": "B"}]).version == 4
    assert rows(site.folder, "SELECT code FROM label") == [("B",)]
    assert site.rejection(["u", "label", ["l"], {"code": "secret code"}]).code == "reference"


def test_stored_triggers_can_neither_write_nor_quote_hidden_data(create: Callable[[Change], Site]) -> None:  # P6, P32
    site = create(
        with_triggers(
            bills="AFTER UPDATE OF storey ON element BEGIN INSERT INTO secret_invoice(id) VALUES(NEW.storey); END",
            prices="AFTER UPDATE OF code ON element BEGIN UPDATE element SET secret_cost='1' WHERE id=NEW.id; END",
            guards="BEFORE UPDATE OF status ON element BEGIN SELECT RAISE(ABORT, 'see the secret budget'); END",
            keeps="BEFORE DELETE ON element BEGIN SELECT RAISE(ABORT, 'see the secret budget'); END",
        )
    )
    site.push("ed", ["i", "secret_invoice", ["S3"], {}])
    updates = [{"storey": "S2"}, {"storey": "S3"}, {"code": "W"}, {"status": "built"}]
    codes = [site.rejection(["u", "element", ["wall"], each]).code for each in updates]
    assert codes == ["forbidden", "exists", "forbidden", "invalid"]
    assert site.rejection(["d", "element", ["roof"]]).code == "invalid"


def test_a_trigger_cannot_be_pointed_at_a_hidden_row_for_a_moment(create: Callable[[Change], Site]) -> None:  # P32
    copies = "UPDATE comment SET text=(SELECT code FROM element WHERE id=NEW.element) WHERE id=NEW.id"
    site = create(with_triggers(copies=f"AFTER INSERT ON comment BEGIN {copies}; END"))

    def comment_on(key: str) -> list[Any]:
        return [
            ["i", "comment", ["c"], {"element": key, "author": "con"}],
            ["u", "comment", ["c"], {"element": "wall"}],
        ]

    assert site.rejection(*comment_on("secret-safe")) == site.rejection(*comment_on("nothing"))
    assert site.push("con", *comment_on("new"), ["i", "element", ["new"], {"layer": "walls"}]).kind == "committed"


def rename(properties: dict[str, Any], former: str, name: str) -> None:
    properties[name] = properties.pop(former)
    properties[name] = properties[name] | {"x-sql": properties[name].get("x-sql", {}) | {"renamedFrom": former}}


def next_contract(document: dict[str, Any]) -> None:
    """Renames, drops and adds things, both visible and hidden ones."""
    properties = element(document)["properties"]
    rename(properties, "storey", "floor")
    rename(properties, "secret_cost", "secret_price")
    rename(properties, "code", "secret_code")
    del properties["notes"], document["properties"]["secret_invoice"]
    properties["secret_margin"] = TEXT | {"x-sql": {"initial": "secret 5"}}
    for role in ("guest", "contractor"):
        document["x-access"][role]["element"]["hide"] = ["secret_price", "secret_code", "secret_margin"]


@pytest.mark.parametrize("user", ["con", "ed"])
def test_an_edit_and_its_selection_follow_renames(site: Site, user: str) -> None:  # C13
    site.upgrade(next_contract)
    earlier = {"contract": site.first.hash, "only": {"element": [{"storey": ["S1", "S3"]}]}}
    new = ["i", "element", ["new"], {"layer": "walls", "storey": "S3", "notes": None}]
    assert site.push(user, new, **earlier).kind == "committed"
    assert code(site.push(user, ["u", "element", ["new"], {"storey": "S2"}], **earlier)) == "outside_selection"
    assert code(site.push(user, ["u", "element", ["new"], {"notes": "x"}], **earlier)) == "contract_changed"
    assert rows(site.folder, "SELECT floor FROM element WHERE id='new'") == [("S3",)]


@pytest.mark.parametrize("name", ["secret_cost", "secret_price", "secret_invoice", "code"])
def test_an_earlier_contract_reveals_no_hidden_names(site: Site, name: str) -> None:  # P32
    site.upgrade(next_contract)

    def answers(name: str) -> str:
        pushes: list[dict[str, Any]] = [
            {"changes": [["u", "element", ["wall"], {name: None}]]},
            {"changes": [["d", name, ["k"]]]},
            {"changes": [], "expect": [["=", "element", ["wall"], {name: "x"}]]},
            {"changes": [], "only": {"element": {name: "x"}}},
            {"changes": [], "only": {name: {"unknown": 1}}},
        ]
        return repr([site.push("con", *each.pop("changes"), contract=site.first.hash, **each) for each in pushes])

    assert answers(name) == answers("never_there").replace("never_there", name)


def chain(length: int) -> list[Any]:
    return [["i", "folder", [f"f{n}"], {"parent": f"f{n - 1}" if n else "plans"}] for n in range(length)]


def test_a_subtree_is_walked_once_before_and_once_after(site: Site) -> None:
    ran: list[str] = []
    assert site.push("con", *chain(300)).kind == "committed"
    trace_statements(site.pipeline, ran)
    assert site.push("con", *[["u", "folder", [f"f{n}"], {"name": "x"}] for n in range(200, 300)]).kind == "committed"
    assert len(ran) < 1200


def test_a_long_chain_of_references_is_not_followed_to_its_end(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scope_rows, "MAX_LOOKUPS", 100)
    site.push("ed", *chain(200))
    assert site.rejection(["u", "folder", ["f199"], {"name": "x"}]).code == "over_budget"
    assert site.push("con", ["u", "folder", ["f40"], {"name": "x"}]).kind == "committed"


@pytest.mark.parametrize("user", ["con", "ed"])
def test_a_cascade_that_is_too_deep_for_sqlite_rejects_only_its_mutation(site: Site, user: str) -> None:
    site.push(user, *chain(300))
    deletes = [site.mutation(user, ["d", "folder", [key]]) for key in ("f0", "f150", "f0")]
    assert [each.rejection and each.rejection.code for each in site.batch(*deletes)] == ["over_budget", None, None]


@pytest.mark.parametrize(("referring", "expected"), [("secret_invoice", "forbidden"), ("comment", "over_budget")])
def test_a_cascade_into_many_hidden_rows_is_stopped(
    site: Site, monkeypatch: pytest.MonkeyPatch, referring: str, expected: str
) -> None:
    monkeypatch.setattr(scope_check, "MAX_SIDE_EFFECTS", 100)
    monkeypatch.setattr(scope_check, "MAX_FORBIDDEN_WRITES", 10)
    site.push("ed", *[["i", referring, [f"r{n}"], {"element": "roof"}] for n in range(300)])
    edits = [BUILD, ["d", "element", ["roof"]], ["d", "folder", ["plans"]]]
    outcomes = site.batch(*[site.mutation("con", each) for each in edits])
    assert [each.rejection and each.rejection.code for each in outcomes] == [None, expected, None]
    assert rows(site.folder, f"SELECT count(*) FROM {referring} WHERE element='roof'") == [(300,)]
