import os

from alembic import context
from sqlalchemy import Column, Integer, MetaData, Table, Text, create_engine

metadata = MetaData()
Table("messages", metadata, Column("id", Integer, primary_key=True), Column("body", Text))

with create_engine(f"postgresql://postgres@{os.environ['SERVER']}/postgres").begin() as connection:
    context.configure(connection, SETTING, target_metadata=metadata)  # noqa: F821
    context.run_migrations()
