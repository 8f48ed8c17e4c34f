"""Webhooks: signed HTTP requests that report what happens in a workspace (SPEC F4 to F8).

    catalog's log ──▶ catalog_events.py ─┐
                                         ├─▶ webhook_queues.py ─▶ webhook_delivery.py ─▶ webhook_sender.py
    project's log ──▶ change_events.py ──┘   (in the catalog)

The leader does the work. Queues and cursors are rows of the catalog, so the next leader continues it.
"""
