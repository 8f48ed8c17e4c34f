"""The features that SQLAlchemy's dialect tests may use. server/dbapi/README.md has the reasons for the closed ones."""

from __future__ import annotations

from typing import Any

from sqlalchemy.testing.requirements import SuiteRequirements

from tests.compat.dialect_suites import set_requirements
from tests.compat.excluded_tests import reasons

#: In addition to those that are open by default for every dialect.
OPEN = frozenset(
    """aggregate_order_by autocommit binary_literals ctes ctes_on_dml date_historic datetime_historic datetime_literals
    dbapi_lastrowid except_ fk_constraint_option_reflection_ondelete_noaction mod_operator_as_percent_sign
    timestamp_microseconds fk_constraint_option_reflection_ondelete_restrict
    fk_constraint_option_reflection_onupdate_restrict foreign_key_constraint_option_reflection_ondelete
    foreign_key_constraint_option_reflection_onupdate index_ddl_if_exists indexes_check_column_order infinity_floats
    intersect isolation_level json_type non_updating_cascade nullsordering order_by_label_with_expression
    percent_schema_names precision_numerics_enotation_small precision_numerics_retains_significant_digits
    reflect_table_options savepoints server_defaults skip_autocommit_rollback supports_bitwise_and supports_bitwise_not
    supports_bitwise_or supports_bitwise_shift table_ddl_if_exists tuple_in unicode_ddl
    named_constraints foreign_key_constraint_name_reflection reflects_pk_names update_from window_functions
    window_range window_range_non_numeric window_range_numeric""".split()
)
CLOSED = reasons("Requirements that are closed")


class Requirements(SuiteRequirements):
    def get_isolation_levels(self, config: Any) -> dict[str, Any]:
        return {"default": "SERIALIZABLE", "supported": ["SERIALIZABLE", "AUTOCOMMIT"]}


set_requirements(Requirements, OPEN, CLOSED)
