"""Creates the outbox and the triggers. Each argument of skein.changed is a topic, with columns in braces."""
# ruff: noqa: RUF012  # Django expects lists in a migration

from django.conf import settings
from django.db import migrations


def live(table, topics, events="INSERT OR UPDATE OR DELETE"):
    return migrations.RunSQL(
        f"""CREATE TRIGGER live AFTER {events} ON {table}
        FOR EACH ROW EXECUTE FUNCTION skein.changed({topics})""",
        f"DROP TRIGGER live ON {table}",
    )


class Migration(migrations.Migration):
    dependencies = [("tracker", "0001_initial"), ("auth", "0012_alter_user_first_name_max_length")]
    operations = [
        migrations.RunSQL(
            [
                "SELECT set_config('skein.saved_path', current_setting('search_path'), true)",
                "CREATE SCHEMA IF NOT EXISTS skein; SET LOCAL search_path = skein",
                (settings.BASE_DIR / "outbox.sql").read_text(),
                "SELECT set_config('search_path', current_setting('skein.saved_path'), true)",
            ],
            migrations.RunSQL.noop,
        ),
        live("tracker_task", "'project:{project_id}', 'user:{assignee_id}'"),
        live("tracker_project_members", "'project:{project_id}', 'user:{user_id}'"),
        live("tracker_project", "'project:{id}'"),
        # Each login updates its user, and only a new name concerns the pages.
        live("auth_user", "'users'", "UPDATE OF username"),
    ]
