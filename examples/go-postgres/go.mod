module chat

go 1.27

replace github.com/skein-mesh/skein => ./third_party/skein
