rootProject.name = "skein-client"
