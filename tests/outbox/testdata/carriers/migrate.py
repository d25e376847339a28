"""Runs migration.sql with Django, in the way that the first argument names."""

import os
import sys
from pathlib import Path
from urllib.parse import urlparse

from django.conf import settings
from django.db import connection, migrations

url = urlparse(os.environ["DATABASE_URL"])
database = {"NAME": url.path[1:], "USER": url.username, "HOST": url.hostname, "PORT": url.port}
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **database}})

sql = Path("migration.sql").read_text()
ways = {"text": sql, "parameters": [(sql + "SELECT %s", [1])]}
with connection.schema_editor() as editor:
    migrations.RunSQL(ways[sys.argv[1]]).database_forwards("app", editor, None, None)
