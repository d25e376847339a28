import sqlalchemy as sa
from alembic import op

revision = "${up_revision}"
down_revision = None


def upgrade() -> None:
    ${upgrades}
