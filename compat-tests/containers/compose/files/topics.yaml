topics:
  - name: orders
