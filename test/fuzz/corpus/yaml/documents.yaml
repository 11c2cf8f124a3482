---
---
kind: List
items:
- metadata: &m {name: "a", labels: {b: on, c: '80', d: !!str 1, e: ~}}
  ports: [80, http]
  text: |
    two
    lines
---
a: [*m, 010, 1_0.5]
