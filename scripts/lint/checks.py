"""The list of all checks. Each takes the sources and yields findings: `path:line: what is wrong and what to do`."""

from __future__ import annotations

from scripts.lint import conventions, layers, pages, spec_rules
from scripts.lint.sources import Sources

CHECKS = (
    layers.server_layers,
    layers.client_layers,
    layers.public_entries,
    layers.replaceable_libraries,
    layers.folder_sizes,
    layers.installed_packages,
    conventions.forbidden_patterns,
    conventions.unique_names,
    conventions.log_messages,
    conventions.packed_assignments,
    conventions.type_checking_imports,
    conventions.folders_of_tests,
    conventions.demo_texts,
    spec_rules.rule_numbers,
    spec_rules.rule_lengths,
    spec_rules.rules_of_tests,
    spec_rules.references_to_rules,
    pages.links,
    pages.commands,
    pages.navigation,
    pages.translations,
)


def findings(sources: Sources) -> list[str]:
    return [finding for check in CHECKS for finding in check(sources)]
