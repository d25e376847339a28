# The test sets the address and the folder with variables.
version: 0.1
log: {level: warn}
storage:
  filesystem: {}
