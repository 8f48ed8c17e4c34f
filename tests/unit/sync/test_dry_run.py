"""The result of a mutation: its changes, or the reason for its rejection (SPEC M)."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import apsw
import msgspec
import pytest

from sharelite.common.errors import Rejected, Unavailable
from sharelite.common.model import Change, Expectation, FunctionCall, Mutation, Outcome, Sql, Statement, ValidationError
from sharelite.pipeline.schema_change import schema_change
from sharelite.pipeline.write_pipeline import WritePipeline
from sharelite.schema.contract import Contract
from sharelite.schema.evolution.contract_upgrade import plan
from sharelite.schema.evolution.renames import match_names
from sharelite.schema.tables.table_ddl import create_steps
from sharelite.sync.mutations.function_transaction import Transaction
from sharelite.sync.mutations.row_checks import RowChecks
from tests.support.pipeline_internals import PipelineInternals
from tests.support.write_pipelines import (
    SCENE,
    Client,
    changes,
    code,
    delete,
    insert,
    new_pipeline,
    only_outcome,
    put,
    row_digest,
    rows,
    run_batch,
    trace_statements,
    update,
)


def _fail(transaction: Transaction, args: Any) -> None:
    transaction.insert("note", ("made",), {"text": "half"})
    raise RuntimeError("no luck")


def _grow(transaction: Transaction, args: Any) -> None:
    for key, size in transaction.execute("SELECT id, coalesce(size, 12) FROM note"):
        transaction.update("note", (key,), {"size": size + args["by"]})


@pytest.fixture
def pipeline(tmp_path: Path) -> Iterator[WritePipeline]:
    pipeline = new_pipeline(tmp_path, functions={"fail": _fail, "grow": _grow})
    yield pipeline
    pipeline.close()


@pytest.fixture
def ann(pipeline: WritePipeline) -> Client:
    client = Client(pipeline)
    client.do(insert("layer", "l1", title="one"), insert("layer", "l2", title="two"))
    client.do(insert("note", "n1", layer="l1", text="hello"), insert("note", "n2", layer="l1", size=20))
    return client


def test_a_cascade_is_captured_row_by_row(ann: Client, pipeline: WritePipeline) -> None:  # M1
    arrival = run_batch(pipeline, [ann.mutation(delete("layer", "l1"))])
    assert sorted((c.op, c.table, c.key) for c in changes(arrival)) == [
        ("d", "layer", ("l1",)),
        ("d", "note", ("n1",)),
        ("d", "note", ("n2",)),
    ]


def test_rows_removed_by_replace_are_captured(ann: Client, pipeline: WritePipeline) -> None:  # M1
    sql = "INSERT OR REPLACE INTO layer(id, title) VALUES('l3', 'two')"
    arrival = run_batch(pipeline, [Mutation("ann", Sql((Statement(sql),)))])
    assert changes(arrival) == [
        Change("d", "layer", ("l2",), None, {"title": "two"}),
        Change("i", "layer", ("l3",), {"title": "two"}, None),
    ]


def test_random_values_and_times_are_logged_as_values(ann: Client, tmp_path: Path) -> None:  # M1
    assert ann.sql("UPDATE note SET any = hex(randomblob(8)) || datetime('now')").kind == "committed"
    assert all(len(text) == 35 for (text,) in rows(tmp_path, "SELECT any FROM note"))


def test_properties_written_by_one_statement_are_one_change(ann: Client, pipeline: WritePipeline) -> None:  # M1
    arrival = run_batch(
        pipeline, [ann.mutation(update("note", "n1", text="a", size=1), update("note", "n1", done=True, text="b"))]
    )
    assert changes(arrival) == [
        Change("u", "note", ("n1",), {"text": "a", "size": 1.0}, {"text": "hello", "size": None}),
        Change("u", "note", ("n1",), {"text": "b", "done": 1}, {"text": "a", "done": None}),
    ]


def test_checking_one_column_gives_the_same_result_as_checking_the_row(
    ann: Client, pipeline: WritePipeline, monkeypatch: pytest.MonkeyPatch
) -> None:  # M1
    cells: list[dict[str, Any]] = [
        {"size": 3}, {"size": 4.5}, {"size": -0.0}, {"any": 7.0}, {"any": "7"}, {"any": None}, {"done": True},
        {"text": "", "done": False}, {"layer": "l2"}, {"size": 1000}, {"layer": "gone"}, {"text": 5},
    ]  # fmt: skip

    def results() -> list[Any]:
        held = PipelineInternals(pipeline).executor.dry_runner
        return [held.run([ann.mutation(update("note", "n1", **each))])[0] for each in cells]

    sole = results()
    monkeypatch.setattr(RowChecks, "load_single_update", lambda checks, change: False)
    assert repr(sole) == repr(results())
    assert [each.rejection.code for each in sole if each.rejection] == ["invalid", "reference", "invalid"]


def test_a_change_and_its_reversal_are_both_kept(ann: Client, pipeline: WritePipeline) -> None:  # M1
    arrival = run_batch(pipeline, [ann.mutation(update("note", "n1", text="a"), update("note", "n1", text="hello"))])
    assert [(c.old, c.new) for c in changes(arrival)] == [
        ({"text": "hello"}, {"text": "a"}),
        ({"text": "a"}, {"text": "hello"}),
    ]


def test_a_rejected_mutation_does_not_affect_the_rest_of_the_batch(
    ann: Client, pipeline: WritePipeline, tmp_path: Path
) -> None:  # M2
    batch = [
        ann.mutation(update("note", "n1", text="first")),
        ann.mutation(insert("note", "n9", text="gone"), update("note", "n2", size=1000)),
        ann.mutation(update("note", "n1", size=3)),
    ]
    assert [answer.kind for answer in run_batch(pipeline, batch).answers if isinstance(answer, Outcome)] == [
        "committed",
        "rejected",
        "committed",
    ]
    assert rows(tmp_path, "SELECT id, text, size FROM note ORDER BY id") == [("n1", "first", 3.0), ("n2", None, 20.0)]


def test_inserting_an_existing_key_is_rejected(ann: Client) -> None:  # M8
    assert code(ann.do(insert("note", "n1", text="again"))) == "exists"


def test_updating_a_row_that_is_gone_is_rejected(ann: Client) -> None:  # M9
    outcome = ann.do(update("note", "nx", text="a"))
    assert code(outcome) == "not_found"
    assert outcome.rejection is not None and outcome.rejection.errors[0].key == ["nx"]


def test_updating_a_row_that_is_gone_is_skipped_on_request_and_listed(
    ann: Client, pipeline: WritePipeline
) -> None:  # M9
    mutation = ann.mutation(update("note", "nx", text="a"), update("note", "n1", text="b"), missing="skip")
    (commit,) = run_batch(pipeline, [mutation]).commits
    assert b'"skipped":[0]' in commit.json


def test_deleting_a_row_that_is_gone_has_no_effect(ann: Client) -> None:
    assert ann.do(delete("note", "nx")).kind == "no_op"


def test_put_inserts_or_updates_only_its_columns(ann: Client, tmp_path: Path) -> None:
    ann.do(put("note", "n1", size=5))
    ann.do(put("note", "n3", size=6))
    assert rows(tmp_path, "SELECT id, text, size FROM note WHERE id<>'n2' ORDER BY id") == [
        ("n1", "hello", 5.0),
        ("n3", None, 6.0),
    ]


def test_a_singleton_can_only_be_updated(ann: Client) -> None:
    assert ann.do(put("scene", 1, title="Rome")).kind == "committed"
    assert code(ann.do(insert("scene", 1, title="x"))) == "exists"
    assert code(ann.do(delete("scene", 1))) == "invalid"
    assert code(ann.do(update("scene", 2, title="x"))) in ("invalid", "not_found")


def test_expectations_guard_a_mutation(ann: Client) -> None:  # M10
    hello = Expectation("=", "note", ("n1",), {"text": "hello"})
    assert ann.do(update("note", "n1", text="x"), expect=(hello,)).kind == "committed"
    assert code(ann.do(update("note", "n1", text="y"), expect=(hello,))) == "conflict"
    absent = Expectation("absent", "note", ("n1",), {})
    assert code(ann.do(update("note", "n1", text="y"), expect=(absent,))) == "conflict"


@pytest.mark.parametrize("expected", [12, None])
def test_an_expectation_accepts_a_default_that_sql_stored(ann: Client, expected: int | None) -> None:  # M10
    ann.sql("UPDATE note SET size=12 WHERE id='n1'")
    default = Expectation("=", "note", ("n1",), {"size": expected})
    assert ann.do(update("note", "n1", size=3), expect=(default,)).kind == "committed"
    assert code(ann.do(update("note", "n1", size=4), expect=(default,))) == "conflict"


def test_an_expectation_since_a_version_sees_the_log_and_the_batch(ann: Client, pipeline: WritePipeline) -> None:  # M10
    version = pipeline.position.version
    since = Expectation("since", "note", ("n1",), {}, version)
    batch = [
        ann.mutation(update("note", "n1", text="a")),
        ann.mutation(update("note", "n1", text="b"), expect=(since,)),
    ]
    assert [answer.kind for answer in run_batch(pipeline, batch).answers if isinstance(answer, Outcome)] == [
        "committed",
        "rejected",
    ]
    assert code(ann.do(update("note", "n1", text="c"), expect=(since,))) == "conflict"
    now = Expectation("since", "note", ("n1",), {}, pipeline.position.version)
    assert ann.do(update("note", "n1", text="c"), expect=(now,)).kind == "committed"


def test_two_rows_swap_a_unique_value(ann: Client, tmp_path: Path) -> None:  # M12
    assert ann.do(update("layer", "l1", title="two"), update("layer", "l2", title="one")).kind == "committed"
    assert rows(tmp_path, "SELECT id, title FROM layer ORDER BY id") == [("l1", "two"), ("l2", "one")]


def test_a_unique_value_may_be_freed_later_in_the_mutation(ann: Client, tmp_path: Path) -> None:  # M12
    assert ann.do(insert("layer", "l3", title="one"), update("layer", "l1", title="free")).kind == "committed"
    assert rows(tmp_path, "SELECT id FROM layer WHERE title='one'") == [("l3",)]


def test_a_taken_unique_value_is_rejected(ann: Client) -> None:  # M12
    assert code(ann.do(update("layer", "l1", title="two"))) == "unique"


def test_a_dangling_reference_is_rejected_with_its_location(ann: Client) -> None:  # M12
    outcome = ann.do(insert("note", "n5", layer="nowhere"))
    assert code(outcome) == "reference"
    assert outcome.rejection is not None
    (error,) = outcome.rejection.errors
    assert (error.table, error.key, error.pointer) == ("note", ["n5"], "/layer")


def test_references_can_be_satisfied_later_in_the_mutation(ann: Client) -> None:  # M12
    assert ann.do(insert("note", "n5", layer="l5"), insert("layer", "l5")).kind == "committed"


@pytest.mark.parametrize("action", ["restrict", "no action", "cascade"])
def test_restricting_references_are_checked_at_the_end(tmp_path: Path, action: str) -> None:  # M12
    contract = copy.deepcopy(SCENE)
    contract["properties"]["note"]["items"]["properties"]["layer"]["x-sql"]["onDelete"] = action
    ann = Client(pipeline := new_pipeline(tmp_path, contract))
    ann.do(insert("layer", "l1"), insert("note", "n1", layer="l1"))
    if action != "cascade":
        assert code(ann.do(delete("layer", "l1"))) == "reference"
    assert ann.do(delete("layer", "l1"), delete("note", "n1")).kind == "committed"
    pipeline.close()


def test_a_cycle_in_a_tree_is_rejected(ann: Client) -> None:  # M13
    assert ann.do(update("layer", "l2", parent="l1")).kind == "committed"
    assert code(ann.do(update("layer", "l1", parent="l2"))) == "cycle"
    assert code(ann.do(update("layer", "l1", parent="l1"))) == "cycle"


def test_a_row_that_breaks_the_contract_is_rejected_with_pointers(ann: Client) -> None:  # M11
    outcome = ann.do(update("note", "n1", size=-1, text="x" * 30))
    assert code(outcome) == "invalid"
    assert outcome.rejection is not None
    assert sorted(str(error.pointer) for error in outcome.rejection.errors) == ["/size", "/text"]


def test_sql_must_satisfy_the_contract(ann: Client, tmp_path: Path) -> None:  # M11
    assert code(ann.sql("UPDATE note SET size=101")) == "invalid"
    assert rows(tmp_path, "SELECT count(*) FROM note WHERE size=101") == [(0,)]


def test_the_length_of_a_nested_list_is_checked(ann: Client) -> None:  # M11
    points = [insert("note.points", ("n1", f"p{i}"), x=i) for i in range(4)]
    assert ann.do(*points[:3]).kind == "committed"
    assert code(ann.do(points[3])) == "invalid"
    assert ann.do(delete("note.points", ("n1", "p0")), points[3]).kind == "committed"


def test_a_statement_that_rolls_back_is_rejected_alone(ann: Client, pipeline: WritePipeline) -> None:  # Q6
    rollback = Mutation("ann", Sql((Statement("INSERT OR ROLLBACK INTO note(id) VALUES('n1')"),)))
    batch = [ann.mutation(update("note", "n1", text="a")), rollback, ann.mutation(update("note", "n2", text="b"))]
    assert [answer.kind for answer in run_batch(pipeline, batch).answers if isinstance(answer, Outcome)] == [
        "committed",
        "rejected",
        "committed",
    ]


@pytest.mark.parametrize(
    "sql",
    [
        "ATTACH 'x.db' AS x",
        "PRAGMA foreign_keys=OFF",
        "COMMIT",
        "ROLLBACK",
        "SAVEPOINT mutation",
        "DROP TABLE note",
        "CREATE TABLE x(y)",
        "UPDATE \"_sharelite\" SET version=x'00'",
        "DELETE FROM temp._chg",
        "UPDATE temp._cap SET v=0",
        "SELECT load_extension('x')",
    ],
)
def test_statements_beyond_reading_and_writing_rows_are_forbidden(ann: Client, sql: str) -> None:  # Q6
    assert code(ann.sql(sql)) in ("forbidden", "failed")
    assert ann.do(update("note", "n1", text="still fine")).kind == "committed"


def test_a_function_works_inside_the_dry_run(ann: Client, tmp_path: Path) -> None:  # M16
    assert ann.call("grow", by=2).kind == "committed"
    assert rows(tmp_path, "SELECT size FROM note ORDER BY id") == [(14.0,), (22.0,)]


def test_a_failed_function_has_no_effect(ann: Client, tmp_path: Path) -> None:  # M16
    outcome = ann.call("fail")
    assert code(outcome) == "failed"
    assert outcome.rejection is not None and "no luck" in outcome.rejection.message
    assert rows(tmp_path, "SELECT count(*) FROM note WHERE id='made'") == [(0,)]


def test_an_unknown_function_is_named(ann: Client) -> None:  # M16
    outcome = ann.call("nope")
    assert code(outcome) == "unknown_function"


def test_a_write_without_changes_is_a_no_op(ann: Client, pipeline: WritePipeline) -> None:  # M7
    before = pipeline.position.version
    assert ann.do(update("note", "n1", text="hello")) == Outcome("no_op", before)
    assert pipeline.position.version == before


def test_values_equal_to_the_default_are_stored_as_null(ann: Client, tmp_path: Path) -> None:
    assert ann.do(update("note", "n2", size=12)).kind == "committed"
    assert rows(tmp_path, "SELECT size FROM note WHERE id='n2'") == [(None,)]


def test_an_insert_fills_missing_required_properties(tmp_path: Path) -> None:
    contract = copy.deepcopy(SCENE)
    note = contract["properties"]["note"]["items"]
    note["properties"] |= {
        "done": {"type": "boolean", "x-sql": {"initial": 0}},
        "made": {"type": "string", "x-sql": {"initial": {"now": "date"}}},
        "mood": {"type": ["string", "null"], "x-sql": {"initial": "fine"}},
    }
    note["required"] = [*note.get("required", []), "done", "made", "mood"]
    ann = Client(pipeline := new_pipeline(tmp_path, contract))
    assert ann.do(insert("note", "n1"), put("note", "n2", text="x"), insert("note", "n3", done=1)).kind == "committed"
    found = rows(tmp_path, "SELECT id, done, made=current_date, mood FROM note ORDER BY id")
    assert found == [("n1", 0, 1, None), ("n2", 0, 1, None), ("n3", 1, 1, None)]
    assert ann.do(put("note", "n3", text="y")).kind == "committed"
    assert rows(tmp_path, "SELECT done, text FROM note WHERE id='n3'") == [(1, "y")]
    assert ann.do(put("note", "n3", done=None)).kind == "committed"
    assert rows(tmp_path, "SELECT done FROM note WHERE id='n3'") == [(0,)]
    assert code(ann.do(update("note", "n3", done=None))) == "invalid"
    pipeline.close()


def test_a_push_for_an_older_contract_reports_contract_changed(pipeline: WritePipeline, ann: Client) -> None:  # C13

    stale = msgspec.structs.replace(ann.mutation(update("note", "n1", colour="red")), contract="0" * 64)
    (answer,) = run_batch(pipeline, [stale]).answers
    assert isinstance(answer, Outcome) and code(answer) == "contract_changed"
    fits = msgspec.structs.replace(ann.mutation(update("note", "n1", text="x")), contract="0" * 64)
    (answer,) = run_batch(pipeline, [fits]).answers
    assert isinstance(answer, Outcome) and answer.kind == "committed"


def upgraded(pipeline: WritePipeline, change: Callable[[dict[str, Any]], object]) -> Callable[[Mutation], Outcome]:
    """Upgrade the contract. Returns a function that pushes like a client with the old contract."""
    former = PipelineInternals(pipeline).executor.contract.hash
    document = copy.deepcopy(SCENE)
    change(document["properties"])
    contract = Contract.parse(document)
    old = Contract.parse(SCENE)
    names = match_names(old.tables, contract.tables)
    upgrade = plan(old, contract, names)
    pipeline.change_schema(schema_change(contract, upgrade.steps, upgrade.to_check, names), "ann")
    return lambda mutation: only_outcome(run_batch(pipeline, [msgspec.structs.replace(mutation, contract=former)]))


def without_any(tables: dict[str, Any]) -> None:
    del tables["note"]["items"]["properties"]["any"]


def test_a_push_for_an_older_contract_is_accepted_if_it_still_fits(
    pipeline: WritePipeline, ann: Client, tmp_path: Path
) -> None:  # C13
    push = upgraded(pipeline, without_any)
    assert push(ann.mutation(update("note", "n1", text="offline", any=None))).kind == "committed"
    assert push(ann.mutation(insert("note", "n9", text="new"))).kind == "committed"
    rejected = push(ann.mutation(update("note", "n1", text="y", any=1))).rejection
    assert rejected is not None and rejected.code == "contract_changed"
    assert rejected.errors == (ValidationError("note no longer has the property any", "note", ["n1"], "/any"),)
    assert rows(tmp_path, "SELECT text FROM note WHERE id IN ('n1', 'n9')") == [("offline",), ("new",)]


def test_a_push_for_an_older_contract_keeps_its_old_defaults(
    pipeline: WritePipeline, ann: Client, tmp_path: Path
) -> None:  # C13
    def bigger(tables: dict[str, Any]) -> None:
        tables["note"]["items"]["properties"]["size"]["default"] = 20

    push = upgraded(pipeline, bigger)
    ann.do(update("note", "n1", size=1))
    assert push(ann.mutation(update("note", "n1", size=None), insert("note", "n8"))).kind == "committed"
    assert push(ann.mutation(update("note", "n2", size=20))).rejection is None
    sizes = "SELECT size FROM note_full WHERE id IN ('n1', 'n2', 'n8') ORDER BY id"
    assert rows(tmp_path, sizes) == [(12,), (20,), (12,)]


def test_a_stale_push_ignores_expectations_about_dropped_columns(pipeline: WritePipeline, ann: Client) -> None:  # C13
    push = upgraded(pipeline, without_any)
    untouched = Expectation("=", "note", ("n1",), {"text": "hello", "any": None})
    assert push(ann.mutation(update("note", "n1", text="back"), expect=(untouched,))).kind == "committed"
    assert code(push(ann.mutation(update("note", "n1", text="again"), expect=(untouched,)))) == "conflict"


def test_deleting_rows_of_a_table_that_is_gone_has_no_effect(
    pipeline: WritePipeline, ann: Client, tmp_path: Path
) -> None:  # C13
    ann.do(insert("note.points", ("n1", "p"), x=1))
    push = upgraded(pipeline, lambda tables: tables["note"]["items"]["properties"].pop("points"))
    assert push(ann.mutation(delete("note.points", ("n1", "p")), delete("note", "n1"))).kind == "committed"
    assert rows(tmp_path, "SELECT id FROM note WHERE id='n1'") == []
    assert code(push(ann.mutation(insert("note.points", ("n2", "p"), x=1)))) == "contract_changed"


def test_an_unknown_table_or_column_is_named(ann: Client) -> None:  # M11
    for operation in (insert("nope", "a"), update("note", "n1", nope=1), update("note", "n1", __proto__=1)):
        outcome = ann.do(operation)
        assert code(outcome) == "invalid"
        assert outcome.rejection is not None and (
            "nope" in outcome.rejection.message or "__proto__" in outcome.rejection.message
        )


def test_the_row_digest_follows_every_change(ann: Client, pipeline: WritePipeline, tmp_path: Path) -> None:
    ann.do(update("note", "n1", any=1), insert("note.points", ("n1", "p"), x=1))
    ann.do(update("note", "n1", any=1.0))
    ann.do(delete("layer", "l1"))
    assert pipeline.row_digest == row_digest(tmp_path)


def test_rejected_inside_a_function_keeps_its_code(tmp_path: Path) -> None:  # M16
    def strict(transaction: Transaction, args: Any) -> None:
        raise Rejected("forbidden", "not on Sundays")

    (tmp_path / "other").mkdir()
    pipeline = new_pipeline(tmp_path / "other", functions={"strict": strict})
    assert code(Client(pipeline).call("strict")) == "forbidden"
    pipeline.close()


def test_infinity_is_rejected_and_minus_zero_is_zero(ann: Client, tmp_path: Path) -> None:  # M11
    assert code(ann.sql("UPDATE note SET any=9e999 WHERE id='n1'")) == "invalid"
    assert ann.sql("UPDATE note SET any=-0.0 WHERE id='n1'").kind == "committed"
    assert repr(rows(tmp_path, "SELECT any FROM note WHERE id='n1'")) == "[(0.0,)]"


def test_text_that_is_not_utf8_is_rejected(ann: Client) -> None:  # M11
    assert code(ann.sql("UPDATE note SET text=CAST(x'ff' AS TEXT)")) == "invalid"
    assert ann.do(update("note", "n1", text="fine")).kind == "committed"


def test_a_function_cannot_write_after_a_rollback(tmp_path: Path) -> None:  # Q6
    def writes_after_rollback(transaction: Transaction, args: Any) -> None:
        with contextlib.suppress(Rejected):
            transaction.execute("INSERT OR ROLLBACK INTO note(id) VALUES('a')")
        transaction.execute("INSERT INTO note(id) VALUES('stray')")

    pipeline = new_pipeline(tmp_path, functions={"stubborn": writes_after_rollback})
    ann = Client(pipeline)
    ann.do(insert("note", "a"))
    rejected, fine = run_batch(
        pipeline, [Mutation("ann", FunctionCall("stubborn", {})), ann.mutation(insert("note", "b"))]
    ).answers
    assert isinstance(rejected, Outcome) and code(rejected) == "failed" and fine == Outcome("committed", 3)
    assert rows(tmp_path, "SELECT id FROM note ORDER BY id") == [("a",), ("b",)]
    pipeline.close()


def test_a_full_disk_during_a_function_is_not_a_rejection(tmp_path: Path) -> None:  # L3
    def hits_full_disk(transaction: Transaction, args: Any) -> None:
        raise apsw.FullError("database or disk is full")

    pipeline = new_pipeline(tmp_path, functions={"unlucky": hits_full_disk})
    with pytest.raises(Unavailable, match="disk is full"):
        run_batch(pipeline, [Mutation("ann", FunctionCall("unlucky", {}))])
    assert Client(pipeline).do(insert("note", "a")) == Outcome("committed", 2)
    pipeline.close()


def test_a_rejection_does_not_contain_the_pushed_values(ann: Client) -> None:
    outcome = ann.do(insert("note", "k" * 900_000, text="x" * 900_000, size=1000))
    assert code(outcome) == "invalid" and len(repr(outcome.rejection)) < 5000
    many = ann.do(*[insert("note", f"m{i}", size=-1) for i in range(500)])
    assert many.rejection is not None and len(many.rejection.errors) == 20


@pytest.mark.slow
def test_a_row_that_grows_beyond_64_mib_is_rejected(pipeline: WritePipeline) -> None:  # M15
    free = {
        "type": "object",
        "properties": {"id": {"type": "string"}, "a": {"type": "string"}, "b": {"type": "string"}},
    }
    wide = {"type": "object", "properties": {"t": {"type": "array", "items": {**free, "required": ["id"]}}}}
    pipeline.change_schema(schema_change(Contract.parse(wide), create_steps(Contract.parse(wide)), {}), "ann")
    ann = Client(pipeline)
    assert ann.do(insert("t", "1", a="x" * (33 << 20))).kind == "committed"
    assert code(ann.do(update("t", "1", b="y" * (33 << 20)))) == "too_large"
    assert ann.do(update("t", "1", b="y")).kind == "committed"


@pytest.mark.slow
def test_passing_unique_values_along_takes_linear_time(tmp_path: Path) -> None:  # M12
    ran: list[str] = []
    numbered = {"id": {"type": "integer"}, "n": {"type": "integer", "x-sql": {"unique": True}}}
    items = {"type": "object", "required": ["id"], "properties": numbered}
    pipeline = new_pipeline(tmp_path, {"type": "object", "properties": {"t": {"type": "array", "items": items}}})
    ann = Client(pipeline)
    ann.do(*[insert("t", i, n=i) for i in range(1000)])
    trace_statements(pipeline, ran)
    assert ann.do(*[update("t", i, n=i + 1) for i in range(1000)]).kind == "committed"
    assert ann.do(*[update("t", i, n=1 + (i ^ 1)) for i in range(1000)]).kind == "committed"
    assert rows(tmp_path, "SELECT id, n FROM t ORDER BY id LIMIT 3") == [(0, 2), (1, 1), (2, 4)]
    assert len([sql for sql in ran if sql.startswith("UPDATE")]) < 12_000
    pipeline.close()


def test_operations_on_one_row_keep_their_order_when_one_of_them_waits(ann: Client, tmp_path: Path) -> None:  # M12
    outcome = ann.do(update("layer", "l1", title="two"), update("layer", "l1", title="last"), delete("layer", "l2"))
    assert outcome.kind == "committed"
    assert rows(tmp_path, "SELECT id, title FROM layer") == [("l1", "last")]


def test_since_covers_a_limited_number_of_versions(
    ann: Client, pipeline: WritePipeline, monkeypatch: pytest.MonkeyPatch
) -> None:  # M10
    monkeypatch.setattr("sharelite.sync.mutations.recent_changes.MAX_VERSIONS", 5)
    start = pipeline.position.version
    for size in range(5):
        ann.do(update("note", "n1", size=size))
    assert ann.do(insert("note", "x"), expect=(Expectation("since", "note", ("n2",), {}, start),)).kind == "committed"
    assert code(ann.do(insert("note", "y"), expect=(Expectation("since", "note", ("n2",), {}, start),))) == "conflict"


@pytest.mark.slow
def test_a_deep_tree_is_checked_in_linear_time(ann: Client, pipeline: WritePipeline) -> None:  # M13
    chain = [insert("layer", f"c{i}", parent=f"c{i - 1}" if i else None) for i in range(9000)]
    assert ann.do(*chain).kind == "committed"
    assert code(ann.do(update("layer", "c0", parent="c8999"))) == "cycle"
    deeper = [insert("layer", f"d{i}", parent=f"d{i - 1}" if i else "c8999") for i in range(1001)]
    assert code(ann.do(*deeper)) == "cycle"
    assert ann.do(*deeper[:-1]).kind == "committed"


@pytest.mark.slow
def test_the_changes_of_a_mutation_are_limited(ann: Client) -> None:  # M15
    ann.do(*[insert("note", f"b{i}", any="x" * 1_000_000) for i in range(30)])
    assert code(ann.sql("UPDATE note SET any = any || any || 'y' WHERE id LIKE 'b%'")) == "too_large"
    assert ann.sql("UPDATE note SET any = NULL WHERE id LIKE 'b%'").kind == "committed"
