version: 2
updates:
  - package-ecosystem: pip
    directories: [/, /scripts]
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups:
      pip: { update-types: [minor, patch] }
    # server/cluster/raft depends on its internals.
    ignore:
      - dependency-name: pysyncobj
  - package-ecosystem: npm
    directories: [/]
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups:
      npm: { update-types: [minor, patch] }
  - package-ecosystem: github-actions
    directories: [/]
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups:
      github-actions: { update-types: [minor, patch] }
  - package-ecosystem: docker
    directories: [/]
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups:
      docker: { update-types: [minor, patch] }
  - package-ecosystem: docker-compose
    directories: [/deploy]
    schedule: { interval: weekly }
    cooldown: { default-days: 7 }
    groups:
      docker-compose: { update-types: [minor, patch] }
