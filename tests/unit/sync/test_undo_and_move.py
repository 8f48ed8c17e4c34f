"""Undo from the log and moves between lists, where they meet other users, roles, triggers and upgrades (SPEC M)."""

from __future__ import annotations

import copy
import json
import random
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from sharelite.access.roles import granted_role
from sharelite.common.model import Outcome, Unreverted
from sharelite.pipeline.schema_change import schema_change
from sharelite.pipeline.write_pipeline import WritePipeline
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import plan
from sharelite.schema.evolution.renames import match_names
from sharelite.sync.mutations.write_rights import authorize_mutation
from sharelite.sync.wire_format import decode_push
from tests.support.building_site import MARKER, TEXT, reference, table
from tests.support.write_pipelines import code, new_pipeline, only_outcome, row_digest, rows, run_batch

CHECKS = "wall.checks"
PHOTOS = "wall.checks.photos"
NOTES = "wall.notes._updates"
HOUSE: dict[str, Any] = {
    "type": "object",
    "properties": {
        "layer": table({"walls": {"type": "integer"}}),
        "wall": table(
            {
                "name": TEXT,
                "team": TEXT,
                "code": {"type": "string", "x-sql": {"unique": True}},
                "layer": reference("layer", onDelete="set null"),
                "notes": {"type": "string", "x-sql": {"sharedText": "plain"}},
                "checks": table({"name": TEXT, "secret_fee": TEXT, "photos": table({"name": TEXT})}),
            }
        ),
        "comment": table({"wall": reference("wall", onDelete="cascade")}),
    },
    "x-access": {
        "contractor": {
            "layer": {"read": True},
            "wall": {"read": {"team": "a"}, "write": True, "hide": ["checks.secret_fee", "checks.photos"]},
        }
    },
}
ROWS = [
    ["i", "layer", ["ground"], {"walls": 0}],
    ["i", "wall", ["north"], {"team": "a", "name": "North", "layer": "ground"}],
    ["i", "wall", ["south"], {"team": "a"}],
    ["i", "wall", ["secret-vault"], {"team": "b"}],
    ["i", CHECKS, ["north", "fire"], {"_order": "a0", "secret_fee": "secret 500"}],
    ["i", PHOTOS, ["north", "fire", "secret-1"], {"_order": "a0"}],
]
MOVE = ["m", CHECKS, ["north", "fire"], {"_parent.id": "south"}]
DELETE = ["d", "wall", ["north"]]


class Editor:
    def __init__(self, pipeline: WritePipeline, user: str) -> None:
        self.pipeline = pipeline
        self.user = user
        self.client = user[0] * 32
        self.counter = 0
        self.role = "editor"

    def push(self, *changes: Any, **more: Any) -> Outcome:
        self.counter += 1
        mutation = decode_push(json.dumps({"id": [self.client, self.counter], "changes": changes, **more}), self.user)
        return only_outcome(run_batch(self.pipeline, [authorize_mutation(mutation, granted_role(self.role, {}), "")]))

    def do(self, *changes: Any) -> None:
        outcome = self.push(*changes)
        assert outcome.kind == "committed", outcome

    def undo(self, count: int = 1) -> Outcome:
        """Revert the last mutations. After an undo, that is a redo."""
        return self.push(reverts=[[self.client, self.counter - count + 1, self.counter]])


@pytest.fixture
def pipeline(tmp_path: Path) -> Iterator[WritePipeline]:
    with closing(new_pipeline(tmp_path, HOUSE)) as pipeline:
        Editor(pipeline, "cy").do(*ROWS)
        yield pipeline


@pytest.fixture
def ann(pipeline: WritePipeline) -> Editor:
    return Editor(pipeline, "ann")


@pytest.fixture
def bob(pipeline: WritePipeline) -> Editor:
    return Editor(pipeline, "bob")


def upgrade(pipeline: WritePipeline, document: dict[str, Any]) -> None:
    old = Contract.parse(HOUSE)
    new = Contract.parse(document)
    names = match_names(old.tables, new.tables)
    planned = plan(old, new, names)
    pipeline.change_schema(schema_change(new, planned.steps, planned.to_check, names), "cy")


def add_triggers(pipeline: WritePipeline, **bodies: str) -> None:
    triggers = {name: f'CREATE TRIGGER "{name}" {body}' for name, body in bodies.items()}
    upgrade(pipeline, HOUSE | {"x-sql": {"triggers": triggers}})


def checks(folder: Path) -> list[Any]:
    return rows(folder, f'SELECT "_parent.id", id, name, secret_fee FROM "{CHECKS}"')


def test_undo_restores_what_the_delete_removed_on_the_server(ann: Editor, bob: Editor, tmp_path: Path) -> None:  # M19
    bob.do(["u", "wall", ["north"], {"code": "N"}], ["i", "comment", ["crack"], {"wall": "north"}])
    before = row_digest(tmp_path)
    ann.do(DELETE)
    after = row_digest(tmp_path)

    assert (ann.undo().unreverted, row_digest(tmp_path)) == ((), before)
    assert (ann.undo().unreverted, row_digest(tmp_path)) == ((), after)


def test_a_mutation_without_effect_reverts_to_nothing(ann: Editor) -> None:  # M19
    assert code(ann.push(["i", "wall", ["north"], {}])) == "exists"
    assert ann.push(["u", "wall", ["north"], {"name": "North"}]).kind == "no_op"
    assert ann.undo(2).kind == "no_op"


def test_undo_keeps_later_values_and_repeats_its_report(ann: Editor, bob: Editor, tmp_path: Path) -> None:  # M20
    ann.do(["u", "wall", ["north"], {"name": "Ann's", "code": "A"}])
    bob.do(["u", "wall", ["north"], {"name": "Bob's"}])

    outcome = ann.undo()

    assert outcome.unreverted == (Unreverted("changed", "wall", ["north"], ("name",)),)
    assert rows(tmp_path, "SELECT name, code FROM wall WHERE id='north'") == [("Bob's", None)]
    ann.counter -= 1
    assert ann.undo() == outcome


def test_undo_returns_to_a_value_written_during_the_step(ann: Editor, bob: Editor, tmp_path: Path) -> None:  # M20
    for editor, name in ((ann, "first"), (bob, "Bob's"), (ann, "second")):
        editor.do(["u", "wall", ["north"], {"name": name}])
    ann.undo(2)
    assert rows(tmp_path, "SELECT name FROM wall WHERE id='north'") == [("Bob's",)]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (["u", "wall", ["new"], {"name": "Bob's"}], "changed"),
        (["i", NOTES, ["new", "typed"], {"data": {"$b": "AAA="}}], "changed"),
        (["i", CHECKS, ["new", "level"], {"_order": "a0"}], "referenced"),
        (["i", "comment", ["nice"], {"wall": "new"}], "referenced"),
    ],
)
def test_undo_keeps_a_new_row_that_others_use(ann: Editor, bob: Editor, change: Any, reason: Any) -> None:  # M20
    ann.do(["i", "layer", ["top"], {}], ["i", "wall", ["new"], {"layer": "top"}])
    bob.do(change)
    outcome = ann.undo()
    assert outcome.kind == "no_op"
    assert outcome.unreverted == (Unreverted(reason, "wall", ["new"]), Unreverted("referenced", "layer", ["top"]))


def test_a_restored_row_follows_the_deletes_of_its_targets(ann: Editor, bob: Editor, tmp_path: Path) -> None:  # M20
    bob.do(["i", "comment", ["crack"], {"wall": "south"}])
    ann.do(DELETE, ["d", "comment", ["crack"]])
    bob.do(["d", "layer", ["ground"]], ["d", "wall", ["south"]])

    assert ann.undo().unreverted == (Unreverted("not_found", "comment", ["crack"]),)
    assert rows(tmp_path, "SELECT name, layer FROM wall WHERE id='north'") == [("North", None)]


def test_undo_leaves_out_a_row_whose_unique_value_is_taken(ann: Editor, bob: Editor, tmp_path: Path) -> None:  # M20
    bob.do(["u", "wall", ["south"], {"code": "S"}])
    ann.do(DELETE, ["d", "wall", ["south"]])
    bob.do(["i", "wall", ["new"], {"code": "S"}])

    assert ann.undo().unreverted == (Unreverted("rejected", "wall", ["south"]),)
    assert checks(tmp_path) == [("north", "fire", None, "secret 500")]


def test_a_report_names_a_limited_number_of_rows(ann: Editor, bob: Editor) -> None:
    ann.do(*(["i", "layer", [str(number)], {}] for number in range(300)))
    bob.do(*(["u", "layer", [str(number)], {"walls": 1}] for number in range(300)))
    assert ann.undo().unreverted[199:] == (Unreverted("changed", "layer", ["199"]), Unreverted("changed"))


def test_undo_follows_an_upgrade_and_reports_what_no_longer_fits(ann: Editor, tmp_path: Path) -> None:  # M19
    ann.do(DELETE)
    document = copy.deepcopy(HOUSE)
    wall = document["properties"]["wall"]["items"]["properties"]
    wall["title"] = {**wall.pop("name"), "maxLength": 2, "x-sql": {"renamedFrom": "name"}}
    del wall["layer"]
    upgrade(ann.pipeline, document)

    assert ann.undo().unreverted == (
        Unreverted("unknown", "wall", ["north"], ("layer",)),
        Unreverted("rejected", "wall", ["north"], ("title",)),
    )
    assert checks(tmp_path) == [("north", "fire", None, "secret 500")]


def test_undo_restores_a_row_whose_trigger_inserts_a_referring_row(ann: Editor, tmp_path: Path) -> None:  # M19
    add_triggers(ann.pipeline, added="AFTER INSERT ON wall BEGIN INSERT INTO comment(id, wall) VALUES (1, NEW.id); END")
    ann.do(["i", "wall", ["new"], {}])
    before = row_digest(tmp_path)
    ann.do(["d", "wall", ["new"]])
    assert (ann.undo().unreverted, row_digest(tmp_path)) == ((), before)


def test_undo_leaves_a_row_that_a_trigger_refuses_to_delete(ann: Editor) -> None:  # M20
    add_triggers(ann.pipeline, kept="BEFORE DELETE ON comment BEGIN SELECT RAISE(ABORT, 'comments stay'); END")
    ann.do(["u", "wall", ["north"], {"name": "Ann's"}], ["i", "comment", ["renamed"], {}])
    outcome = ann.undo()
    assert (outcome.kind, outcome.unreverted) == ("committed", (Unreverted("rejected", "comment", ["renamed"]),))


def test_undo_does_not_let_a_trigger_delete_a_row_that_it_restores(ann: Editor, tmp_path: Path) -> None:  # M20
    add_triggers(
        ann.pipeline,
        added="AFTER INSERT ON wall BEGIN UPDATE layer SET walls=walls+1; END",
        removed="AFTER DELETE ON wall BEGIN UPDATE layer SET walls=walls-1; DELETE FROM layer WHERE walls=0; END",
    )
    ann.do(["i", "wall", ["first"], {}])
    before = row_digest(tmp_path)
    ann.do(["i", "wall", ["second"], {}])
    ann.undo()
    assert row_digest(tmp_path) == before


def test_undo_moves_no_row_into_a_list_that_it_deletes(ann: Editor, bob: Editor, tmp_path: Path) -> None:  # M20
    ann.do(["i", "wall", ["new"], {}])
    bob.do([*MOVE[:3], {"_parent.id": "new"}])
    ann.do(["m", CHECKS, ["new", "fire"], {"_parent.id": "south"}])

    assert ann.undo(2).unreverted == (Unreverted("rejected", CHECKS, ["south", "fire"]),)
    assert checks(tmp_path) == [("south", "fire", None, "secret 500")]


def test_undo_keeps_a_new_row_that_others_typed_in_before_it_moved(ann: Editor, bob: Editor) -> None:  # M20
    document = copy.deepcopy(HOUSE)
    wall = document["properties"]["wall"]["items"]["properties"]
    wall["checks"]["items"]["properties"]["notes"] = wall["notes"]
    upgrade(ann.pipeline, document)
    ann.do(["i", CHECKS, ["north", "new"], {"_order": "a1"}])
    ann.do(["m", CHECKS, ["north", "new"], {"_parent.id": "south"}])
    bob.do(["i", f"{CHECKS}.notes._updates", ["south", "new", "typed"], {"data": {"$b": "AAA="}}])
    ann.undo()

    assert ann.push(reverts=[[ann.client, 1, 1]]).unreverted == (Unreverted("changed", CHECKS, ["north", "new"]),)


def test_the_failed_attempts_of_an_undo_do_not_count_towards_its_size(ann: Editor, bob: Editor) -> None:
    walls = [str(number) for number in range(17)]
    bob.do(["u", "wall", ["north"], {"name": "x" * (4 << 20)}], *(["i", "wall", [wall], {}] for wall in walls))
    ann.do(DELETE)
    deletes_unknown_letter = {"data": {"$b": "AAEHAQAB"}}
    typing = [["i", NOTES, [wall, "undone"], deletes_unknown_letter] for wall in walls]

    outcome = ann.push(*typing, reverts=[[ann.client, 1, 1]])

    assert (outcome.kind, len(outcome.unreverted)) == ("committed", len(walls))


def test_undo_counts_the_effects_of_triggers_once(ann: Editor, tmp_path: Path) -> None:  # M19
    added = f"""CREATE TRIGGER "added" AFTER INSERT ON wall BEGIN UPDATE layer SET walls=walls+1 WHERE id=NEW.layer;
        INSERT INTO "{CHECKS}"("_parent.id", id, _order, name) VALUES (NEW.id, 'fire', 'a0', 'automatic'); END"""
    upgrade(ann.pipeline, HOUSE | {"x-sql": {"triggers": {"added": added}}})
    before = row_digest(tmp_path)
    ann.do(DELETE, ["d", "layer", ["ground"]])
    assert (ann.undo().unreverted, row_digest(tmp_path)) == ((), before)


def test_a_partial_undo_keeps_the_total_of_a_trigger_right(ann: Editor, bob: Editor, tmp_path: Path) -> None:  # M20
    triggers = {
        event: f'CREATE TRIGGER "{event}" AFTER {event} ON wall BEGIN UPDATE layer SET walls=walls+{amount}; END'
        for event, amount in (("insert", 1), ("delete", -1))
    }
    upgrade(ann.pipeline, HOUSE | {"x-sql": {"triggers": triggers}})
    ann.do(["i", "wall", ["east"], {}], ["i", "wall", ["west"], {}])
    bob.do(["u", "wall", ["east"], {"name": "East"}])
    assert ann.undo().kind == "committed"
    assert rows(tmp_path, "SELECT walls FROM layer") == [(1,)]


def test_a_user_cannot_undo_the_mutation_of_another(ann: Editor, bob: Editor) -> None:  # M21
    bob.do(DELETE)
    assert code(ann.push(reverts=[[bob.client, 1, 1]])) == "forbidden"


@pytest.mark.parametrize("role", ["reader", "contractor"])
@pytest.mark.parametrize(
    "change",
    [
        DELETE,
        ["d", "wall", ["secret-vault"]],
        ["i", "wall", ["secret-new"], {"team": "b"}],
        ["u", "wall", ["secret-vault"], {"name": "secret name"}],
        ["u", CHECKS, ["north", "fire"], {"secret_fee": "secret 1"}],
        ["m", CHECKS, ["north", "fire"], {"_parent.id": "secret-vault"}],
    ],
)
def test_undo_stays_within_the_present_role(ann: Editor, role: str, change: Any) -> None:  # M21
    ann.do(change)
    ann.role = role
    outcome = ann.undo()
    assert outcome.kind != "committed" and (outcome.rejection or outcome.unreverted)
    assert MARKER not in repr(outcome)


@pytest.mark.parametrize(
    ("push", "expected"),
    [
        ({"reverts": []}, "invalid"),
        ({"reverts": [["a" * 32, 2, 1]]}, "invalid"),
        ({"reverts": [["a" * 32, 1, 2**40]]}, "too_large"),
        ({"reverts": [["a" * 32, 1, 1]], "missing": "skip"}, "invalid"),
        ({"reverts": [["a" * 32, 1, 1]], "changes": [DELETE]}, "invalid"),
        ({"changes": [["m", "wall", ["north"], {}]]}, "invalid"),
        ({"changes": [["m", CHECKS, ["south", "fire"], {"name": "x"}]]}, "invalid"),
        ({"changes": [["m", CHECKS, ["south", "fire"], {"_parent.id": "nowhere"}]]}, "reference"),
        ({"changes": [MOVE]}, "not_found"),
    ],
)
def test_an_impossible_undo_or_move_is_rejected(ann: Editor, push: dict[str, Any], expected: str) -> None:
    ann.do(MOVE)
    assert code(ann.push(**push)) == expected


@pytest.mark.parametrize("role", ["editor", "contractor"])
def test_a_move_and_its_undo_carry_the_servers_row(ann: Editor, bob: Editor, role: str, tmp_path: Path) -> None:  # M23
    ann.role = role
    ann.do(MOVE)
    assert checks(tmp_path) == [("south", "fire", None, "secret 500")]
    bob.do(["u", CHECKS, ["south", "fire"], {"name": "Bob's"}], ["i", PHOTOS, ["south", "fire", "2"], {"_order": "a1"}])

    assert ann.undo().unreverted == ()

    assert checks(tmp_path) == [("north", "fire", "Bob's", "secret 500")]
    assert rows(tmp_path, f'SELECT "_parent._parent.id" FROM "{PHOTOS}"') == [("north",), ("north",)]


def test_a_move_cannot_reach_or_delete_what_is_hidden(ann: Editor) -> None:  # P6
    ann.role = "contractor"
    assert code(ann.push([*MOVE[:3], {"_parent.id": "secret-vault"}])) == "reference"
    assert code(ann.push([*MOVE[:3], {"_parent.id": "nowhere"}])) == "reference"
    assert code(ann.push(MOVE, ["d", "wall", ["south"]])) == "forbidden"


@pytest.mark.parametrize("role", ["editor", "contractor"])
def test_two_rows_can_leave_the_same_key_in_one_mutation(ann: Editor, role: str, tmp_path: Path) -> None:  # M23
    ann.role = role
    ann.do(["i", "wall", ["east"], {"team": "a"}])
    before = row_digest(tmp_path)
    ann.do(MOVE, ["i", CHECKS, ["north", "fire"], {"_order": "a0"}], [*MOVE[:3], {"_parent.id": "east"}])
    assert (ann.undo().unreverted, row_digest(tmp_path)) == ((), before)


@pytest.mark.parametrize("role", ["editor", "contractor"])
def test_a_delete_that_misses_a_moved_row_is_listed(ann: Editor, bob: Editor, role: str) -> None:  # M24
    document = copy.deepcopy(HOUSE)
    document["x-access"]["contractor"]["wall"]["read"] = True
    upgrade(ann.pipeline, document)
    ann.role = role
    bob.do(MOVE)
    assert ann.push(*(["d", CHECKS, ["north", id]] for id in (*"abcd", "fire"))).skipped == (4,)


def random_change(chance: random.Random, folder: Path) -> list[Any]:
    """Keys come from a small set, so that rows take each other's places."""
    keys = {"wall": ["id"], CHECKS: ["_parent.id", "id"], PHOTOS: ["_parent._parent.id", "_parent.id", "id"]}

    def pick(name: str) -> list[str]:
        found = rows(folder, f'SELECT {", ".join(map(json.dumps, keys[name]))} FROM "{name}"')
        return list(chance.choice(found or [keys[name]]))

    name = chance.choice(list(keys))
    parent = [] if name == "wall" else pick(name.rpartition(".")[0])
    cells = {"name": str(chance.random())}
    match chance.choice("iiiudmmm" if parent else "iiud"):
        case "i":
            return ["i", name, [*parent, chance.choice("xyz")], cells | ({"_order": "a0"} if parent else {})]
        case "m":
            return ["m", name, pick(name), dict(zip(keys[name], parent, strict=False))]
        case op:
            return [op, name, pick(name), cells]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(4))
def test_undo_and_redo_of_random_steps_restore_the_rows(ann: Editor, seed: int, tmp_path: Path) -> None:  # M19
    chance = random.Random(seed)
    for _ in range(25):
        before = row_digest(tmp_path)
        step = []
        for _ in range(chance.randint(1, 6)):
            step.append([random_change(chance, tmp_path) for _ in range(chance.randint(1, 2))])
            ann.push(*step[-1])
        after = row_digest(tmp_path)
        assert (ann.undo(len(step)).unreverted, row_digest(tmp_path)) == ((), before), step
        assert (ann.undo().unreverted, row_digest(tmp_path)) == ((), after), step
