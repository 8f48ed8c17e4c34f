"""Finds things in the console the way a user does."""

from __future__ import annotations

from playwright.sync_api import Locator, Page


def button(within: Page | Locator, name: str) -> Locator:
    return within.get_by_role("button", name=name, exact=True)


def follow(within: Page | Locator, *links: str) -> None:
    for name in links:
        within.get_by_role("link", name=name, exact=True).click()


def submit(page: Page) -> None:
    """Trigger the main action of the dialog, and wait until it has succeeded."""
    page.locator("dialog :is(.primary, [data-primary])").click()
    page.locator("dialog").wait_for(state="detached")


def field(page: Page, title: str) -> Locator:
    """An input in the form of a row."""
    return page.locator("dialog").get_by_label(title, exact=True)


def row(page: Page, path: str) -> Locator:
    return page.locator(f'[data-path="{path}"]')


def cell(page: Page, path: str) -> Locator:
    row_path, _, name = path.rpartition("/")
    return column(row(page, row_path), name)


def column(within: Page | Locator, name: str) -> Locator:
    return within.locator(f'[data-column="{name}"]')


def editable_cell(page: Page, path: str) -> Locator:
    """A cell is read-only, and ignores keys, until the store has loaded its row."""
    return cell(page, path).and_(page.locator("[aria-readonly=false]"))


def edit(page: Page, path: str, text: str) -> None:
    """Type into a cell as soon as it is editable, and press Enter."""
    editable_cell(page, path).press("Enter")
    page.locator(".cell-editor :is(input, textarea)").fill(text)
    page.keyboard.press("Enter")


def add_filter(page: Page, name: str, operator: str, value: str) -> None:
    button(page, "Filter").click()
    page.get_by_label("Property").select_option(name)
    page.get_by_label("Condition").select_option(operator)
    page.get_by_label("Value").fill(value)
    submit(page)


def run_sql(page: Page, script: str) -> None:
    follow(page, "SQL")
    page.get_by_role("textbox", name="SQL").fill(script)
    page.keyboard.press("Control+Enter")
