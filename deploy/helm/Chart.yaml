apiVersion: v2
name: sharelite
description: A server for collaborative editors that keep their documents in SQLite
type: application
version: 0.1.0
kubeVersion: ">=1.27.0-0"
