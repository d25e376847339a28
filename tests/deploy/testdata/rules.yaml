# The chart does not render without rules. The component in rules/ gives the same ones to the Kustomize base.
settings:
  namespaces: [{topics: "news:*", join: open, push: deny}]
