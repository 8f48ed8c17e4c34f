"""Alembic on a real server: upgrade and downgrade, batch operations, and a contract that forbids a change (SPEC D)."""

from __future__ import annotations

import io
import secrets
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import sqlalchemy as sa
from alembic import command
from alembic.autogenerate import compare_metadata
from alembic.config import Config
from alembic.migration import MigrationContext
from alembic.operations import Operations
from alembic.util import CommandError
from sqlalchemy import create_engine, exc, inspect, text

from tests.support.foreign_databases import database_bytes
from tests.support.import_export import import_file
from tests.support.server_thread import NOTES, TIMEOUT, ServerThread

ENV = """
from alembic import context
from sqlalchemy import create_engine

url = context.config.get_main_option("sqlalchemy.url")
if context.is_offline_mode():
    context.configure(url=url)
    context.run_migrations()
else:
    with create_engine(url).connect() as connection:
        context.configure(connection=connection)
        with context.begin_transaction():
            context.run_migrations()
"""
MIGRATION = """
import sqlalchemy as sa
from alembic import op

revision, down_revision = {revision!r}, {before!r}

def upgrade():
{up}

def downgrade():
{down}
"""
STEPS = (
    (
        """
    op.create_table("house", sa.Column("id", sa.Integer, primary_key=True), sa.Column("name", sa.String(20)))
    houses = sa.table("house", sa.column("name", sa.String))
    op.bulk_insert(houses, [{"name": f"house {number}"} for number in range(3)])""",
        """
    op.drop_table("house")""",
    ),
    (
        """
    op.create_table(
        "room", sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("house", sa.Integer, sa.ForeignKey("house.id")),
        sa.Column("size", sa.String(10)), sa.UniqueConstraint("house", "size", name="one_size"),
    )
    op.create_index("room_size", "room", ["size"])
    op.add_column("house", sa.Column("floors", sa.Integer, server_default="2", nullable=False))
    op.execute("INSERT INTO room(house, size) VALUES (1, '12')")""",
        """
    op.drop_column("house", "floors")
    op.drop_index("room_size", "room")
    op.drop_table("room")""",
    ),
    (
        """
    with op.batch_alter_table("room") as batch:
        batch.alter_column("size", type_=sa.Integer, nullable=False)
        batch.add_column(sa.Column("note", sa.Text))
    op.rename_table("room", "chamber")""",
        """
    op.rename_table("chamber", "room")
    with op.batch_alter_table("room") as batch:
        batch.alter_column("size", type_=sa.String(10), nullable=True)
        batch.drop_column("note")""",
    ),
)


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ServerThread]:
    with ServerThread(tmp_path_factory.mktemp("migrations") / "data") as serving:
        yield serving


def create_project(server: ServerThread, **body: Any) -> str:
    answer = server.http.post("/v1/projects", json={"name": secrets.token_hex(8), **body})
    return str(answer.json()["id"])


def environment(folder: Path, server: ServerThread, project: str, output: Any = None) -> Config:
    """A migration folder like that of `alembic init`."""
    (folder / "versions").mkdir()
    (folder / "env.py").write_text(ENV)
    before = None
    for number, (up, down) in enumerate(STEPS, 1):
        written = MIGRATION.format(revision=f"r{number}", before=before, up=up, down=down)
        (folder / "versions" / f"r{number}.py").write_text(written)
        before = f"r{number}"
    config = Config(output_buffer=output)
    config.set_main_option("script_location", str(folder))
    config.set_main_option("path_separator", "os")
    config.set_main_option("sqlalchemy.url", address(server, project))
    return config


def address(server: ServerThread, project: str) -> str:
    return f"sharelite://127.0.0.1:{server.port}/{project}?timeout={TIMEOUT}"


def kinds(server: ServerThread, project: str) -> list[str]:
    commits = server.http.get(f"/v1/projects/{project}/commits?after=0&limit=500").json()["commits"]
    return [commit["kind"] for commit in commits]


@pytest.mark.slow
def test_upgrade_and_downgrade_appear_in_the_feed(server: ServerThread, tmp_path: Path) -> None:  # D8
    project = create_project(server)
    config = environment(tmp_path, server, project)
    engine = create_engine(address(server, project))
    command.upgrade(config, "r2")
    found = inspect(engine)
    assert set(found.get_table_names()) == {"alembic_version", "house", "room"}
    assert [column["name"] for column in found.get_columns("house")] == ["id", "name", "floors"]
    with engine.connect() as connection:
        assert connection.execute(text("SELECT name, floors FROM house")).all() == [
            ("house 0", 2), ("house 1", 2), ("house 2", 2),
        ]  # fmt: skip
        assert connection.scalar(text("SELECT version_num FROM alembic_version")) == "r2"
    assert kinds(server, project).count("schema") == 6 and "sql" in kinds(server, project)
    command.downgrade(config, "base")
    assert inspect(engine).get_table_names() == ["alembic_version"]
    engine.dispose()


@pytest.mark.slow
def test_batch_operations_rebuild_and_rename_tables(server: ServerThread, tmp_path: Path) -> None:  # D8
    project = create_project(server)
    config = environment(tmp_path, server, project)
    engine = create_engine(address(server, project))
    command.upgrade(config, "head")
    found = inspect(engine)
    assert [(column["name"], str(column["type"]), column["nullable"]) for column in found.get_columns("chamber")] == [
        ("id", "INTEGER", False), ("house", "INTEGER", True), ("size", "INTEGER", False), ("note", "TEXT", True),
    ]  # fmt: skip
    assert [index["name"] for index in found.get_indexes("chamber")] == ["room_size"]
    assert [each["name"] for each in found.get_unique_constraints("chamber")] == ["one_size"]
    assert found.get_foreign_keys("chamber")[0]["referred_table"] == "house"
    with engine.connect() as connection:
        assert connection.execute(text("SELECT house, size FROM chamber")).all() == [(1, 12)]
    command.downgrade(config, "r2")
    again = inspect(engine)
    assert set(again.get_table_names()) == {"alembic_version", "house", "room"}
    assert str(again.get_columns("room")[2]["type"]) == "VARCHAR(10)"
    engine.dispose()


def test_migrating_an_explicit_contract_explains_the_required_change(
    server: ServerThread, tmp_path: Path
) -> None:  # D8
    project = create_project(server, contract=NOTES)
    with pytest.raises(exc.ProgrammingError, match="edit and push it: /properties/alembic_version"):
        command.upgrade(environment(tmp_path, server, project), "head")
    assert kinds(server, project) == ["schema"], "only the commit that created the project"


def test_offline_migrations_print_sql(server: ServerThread, tmp_path: Path) -> None:  # D8
    written = io.StringIO()
    config = environment(tmp_path, server, "nowhere", written)
    command.upgrade(config, "r2", sql=True)
    assert "CREATE TABLE room" in written.getvalue()
    with pytest.raises(CommandError, match="copy_from"):
        command.upgrade(config, "r2:r3", sql=True)


def test_a_model_that_was_migrated_has_nothing_left_to_migrate(server: ServerThread, tmp_path: Path) -> None:  # D8
    from tests.compat.test_sqlalchemy_dialect import Base

    engine = create_engine(address(server, create_project(server)))
    Base.metadata.create_all(engine)
    with engine.connect() as connection:
        assert compare_metadata(MigrationContext.configure(connection), Base.metadata) == []
    engine.dispose()


class Chats:
    """A project in which messages refer to chats, and chats to each other."""

    def __init__(self, connection: sa.Connection) -> None:
        self.connection = connection
        self.op = Operations(MigrationContext.configure(connection))
        self.run(
            "CREATE TABLE chat(id INTEGER PRIMARY KEY AUTOINCREMENT, mode VARCHAR(20), code TEXT, extra, parent INT,"
            " CONSTRAINT one_code UNIQUE (code), CONSTRAINT chat_parent FOREIGN KEY (parent) REFERENCES chat(id))",
            "CREATE TABLE message(id INTEGER PRIMARY KEY, chat INTEGER REFERENCES chat(id) ON DELETE CASCADE)",
            "CREATE INDEX by_mode ON chat(mode)",
            "INSERT INTO chat VALUES (1, 'open', '9.50', x'00', NULL), (2, 'closed', '12', '007', 1)",
            "INSERT INTO message VALUES (1, 1), (2, 2)",
        )

    def run(self, *statements: str) -> None:
        for statement in statements:
            self.connection.exec_driver_sql(statement)
        self.connection.commit()

    def rows(self, query: str) -> list[tuple[Any, ...]]:
        found = [tuple(row) for row in self.connection.exec_driver_sql(query)]
        self.connection.commit()
        return found


@pytest.fixture
def connection(server: ServerThread) -> Iterator[sa.Connection]:
    engine = create_engine(address(server, create_project(server)))
    with engine.connect() as connected:
        yield connected
    engine.dispose()


@pytest.fixture
def chats(connection: sa.Connection) -> Chats:
    return Chats(connection)


def test_a_rebuilt_table_keeps_its_rows_indexes_triggers_and_references(chats: Chats) -> None:  # Q14, D8
    chats.run("CREATE TRIGGER greet AFTER INSERT ON chat BEGIN INSERT INTO message(chat) VALUES (NEW.id); END")
    chats.run("INSERT INTO chat(mode) VALUES ('x')", "DELETE FROM chat WHERE id = 3")
    with chats.op.batch_alter_table("chat") as batch:
        batch.alter_column("mode", nullable=False)
    assert chats.rows("SELECT * FROM chat") == [(1, "open", "9.50", b"\0", None), (2, "closed", "12", "007", 1)]
    assert [index["name"] for index in inspect(chats.connection).get_indexes("chat")] == ["by_mode"]
    chats.run("DELETE FROM chat WHERE id = 2", "INSERT INTO chat(mode) VALUES ('new')")
    assert chats.rows("SELECT chat FROM message") == [(1,), (4,)]
    with pytest.raises(exc.IntegrityError):
        chats.run("INSERT INTO chat(mode) VALUES (NULL)")


def test_references_follow_a_renamed_table_and_its_renamed_and_converted_key(chats: Chats) -> None:  # Q14, D8
    chats.op.rename_table("chat", "room")
    with chats.op.batch_alter_table("room", table_kwargs={"sqlite_autoincrement": False}) as batch:
        batch.alter_column("id", new_column_name="key", type_=sa.String(10))
    assert chats.rows("SELECT key, parent FROM room") == [("1", None), ("2", "1")]
    chats.run("DELETE FROM room WHERE key = '2'")
    assert chats.rows("SELECT * FROM message") == [(1, "1")]


@pytest.mark.parametrize(
    ("column", "change", "reason"),
    [("parent", {"nullable": False}, "existing rows violate"), ("code", {"type_": sa.Integer}, "cannot be converted")],
)
def test_a_batch_that_rows_do_not_fit_changes_nothing(
    chats: Chats, column: str, change: dict[str, Any], reason: str
) -> None:  # Q14, D8
    before = chats.rows("SELECT sql FROM sqlite_schema"), chats.rows("SELECT * FROM chat")
    with pytest.raises(exc.DBAPIError, match=reason), chats.op.batch_alter_table("chat") as batch:
        batch.drop_column("extra")
        batch.alter_column("mode", new_column_name="state")
        batch.alter_column(column, **change)
    assert (chats.rows("SELECT sql FROM sqlite_schema"), chats.rows("SELECT * FROM chat")) == before


def test_one_batch_swaps_replaces_drops_and_adds_columns(chats: Chats) -> None:  # D8
    with chats.op.batch_alter_table("chat") as batch:
        batch.drop_index("by_mode")
        batch.alter_column("mode", new_column_name="code")
        batch.alter_column("code", new_column_name="mode", type_=sa.Numeric(10, 2))
        batch.drop_column("parent")
        batch.drop_column("extra")
        batch.add_column(sa.Column("extra", sa.Integer, server_default="5", index=True))
        batch.add_column(sa.Column("seen", sa.DateTime, server_default=sa.func.now(), nullable=False))
    recent = "unixepoch() - unixepoch(seen) BETWEEN 0 AND 600"
    assert chats.rows(f"SELECT code, mode, extra, {recent} FROM chat") == [("open", 9.5, 5, 1), ("closed", 12, 5, 1)]
    found = inspect(chats.connection)
    assert [(index["name"], index["column_names"]) for index in found.get_indexes("chat")] == [
        ("ix_chat_extra", ["extra"])
    ]
    assert found.get_unique_constraints("chat") == [{"name": "one_code", "column_names": ["mode"]}]


@pytest.mark.slow
def test_constraints_are_added_and_dropped_by_name_also_outside_a_batch(chats: Chats) -> None:  # D8
    chats.op.drop_constraint("one_code", "chat")
    chats.op.drop_constraint("chat_parent", "chat")
    chats.run("UPDATE chat SET code = 'same', parent = 9")
    with pytest.raises(exc.DBAPIError, match="does not exist"):
        chats.op.create_foreign_key("again", "chat", "chat", ["parent"], ["id"])
    chats.op.create_unique_constraint(None, "chat", ["mode"])
    chats.op.add_column("message", sa.Column("answers", sa.Integer, sa.ForeignKey("message.id", name="answer")))
    found = inspect(chats.connection)
    assert [each["column_names"] for each in found.get_unique_constraints("chat")] == [["mode"]]
    assert {each["name"] for each in found.get_foreign_keys("message")} == {None, "answer"}


@pytest.mark.slow
def test_a_rebuild_keeps_the_peculiarities_of_an_imported_table(
    server: ServerThread, tmp_path: Path
) -> None:  # Q14, D8
    table = "CREATE TABLE t(code TEXT PRIMARY KEY, size INTEGER, note TEXT DEFAULT '50% :a', free)"
    file = database_bytes(tmp_path / "t.db", f"{table}; INSERT INTO t VALUES (NULL, 'large', '', '007')")
    project = import_file(server.http, file, "peculiar")["project"]
    before = server.http.get(f"/v1/projects/{project}/contract").json()["document"]
    engine = create_engine(address(server, project))
    with engine.connect() as connection:
        Operations(MigrationContext.configure(connection)).alter_column("t", "note", nullable=True)
    engine.dispose()
    assert server.http.get(f"/v1/projects/{project}/contract").json()["document"] == before


def test_a_new_integer_key_numbers_the_rows(chats: Chats) -> None:  # C8
    chats.run("CREATE TABLE tag(name TEXT)", "INSERT INTO tag VALUES ('b'), ('a')")
    with chats.op.batch_alter_table("tag") as batch:
        batch.add_column(sa.Column("id", sa.Integer, nullable=False))
        batch.create_primary_key("tag_key", ["id"])
    assert chats.rows("SELECT id, name FROM tag") == [(1, "b"), (2, "a")]


@pytest.mark.parametrize("convention", [None, {"uq": "uq_%(column_0_N_name)s", "fk": "fk_%(column_0_name)s"}])
def test_autogenerate_finds_exactly_the_changed_constraints(connection: sa.Connection, convention: Any) -> None:  # D8
    def models(is_unique: bool) -> sa.MetaData:
        described = sa.MetaData(naming_convention=convention and {**convention, "ix": "ix_%(column_0_label)s"})
        sa.Table(
            "person", described, sa.Column("id", sa.Integer, primary_key=True, index=True), sa.UniqueConstraint("id"),
            sa.Column("login", sa.String(50), unique=True), sa.Index("by_login", "login", unique=True),
            sa.Column("email", sa.String(50), unique=True, index=True),
            sa.Column("boss", sa.ForeignKey("person.id", deferrable=True, initially="DEFERRED"), index=True),
            *([sa.UniqueConstraint("boss", "login", name="one_login")] if is_unique else []),
        )  # fmt: skip
        return described

    models(True).create_all(connection)
    context = MigrationContext.configure(connection)
    assert compare_metadata(context, models(True)) == []
    assert [(what, item.name) for what, item in compare_metadata(context, models(False))] == [
        ("remove_constraint", "one_login")
    ]
    Operations(context).drop_constraint("one_login", "person")
    assert compare_metadata(context, models(False)) == []


def test_the_actions_of_an_added_reference_survive_the_next_rebuild(chats: Chats) -> None:  # D7
    with chats.op.batch_alter_table("message") as batch:
        batch.add_column(sa.Column("quotes", sa.Integer))
        batch.create_foreign_key("quoted", "chat", ["quotes"], ["id"], ondelete="SET NULL", onupdate="CASCADE")
    chats.op.alter_column("message", "chat", nullable=False)
    found = inspect(chats.connection).get_foreign_keys("message")
    assert {each["name"]: each["options"] for each in found} == {
        None: {"ondelete": "CASCADE"},
        "quoted": {"ondelete": "SET NULL", "onupdate": "CASCADE"},
    }
    chats.run("UPDATE message SET quotes = 2", "DELETE FROM chat WHERE id = 2")
    assert chats.rows("SELECT id, quotes FROM message") == [(1, None)]
