"""Connects Python backends to Skein, through the HTTP API of any of several routers."""

from ._clients import AsyncClient, Client
from ._errors import SkeinError
from ._signing import sign_token, verify
from ._subscription import Message, Reset

__all__ = ["AsyncClient", "Client", "Message", "Reset", "SkeinError", "sign_token", "verify"]
