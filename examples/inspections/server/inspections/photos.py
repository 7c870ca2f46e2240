"""Reads a photo that is the whole body of a request."""

from collections.abc import Mapping
from typing import IO, Any

from rest_framework.exceptions import APIException, ParseError, UnsupportedMediaType
from rest_framework.parsers import BaseParser

MAX_BYTES = 10_000_000
SIGNATURES = {b"\xff\xd8\xff": "image/jpeg", b"\x89PNG\r\n\x1a\n": "image/png"}


class TooLarge(APIException):
    status_code = 413
    default_detail = "The photo is larger than 10 MB."


class PhotoParser(BaseParser):
    media_type = "*/*"

    def parse(
        self, stream: IO[bytes], media_type: str | None = None, parser_context: Mapping[str, Any] | None = None
    ) -> dict[str, Any]:
        assert parser_context is not None
        length = int(parser_context["request"].headers["Content-Length"])
        if length > MAX_BYTES:
            # A browser that is still sending would miss the answer, and retry.
            while stream.read(65_536):
                pass
            raise TooLarge
        content = stream.read()
        # Django returns what has arrived, even if the connection broke.
        if len(content) < length:
            raise ParseError("The photo arrived incomplete.")
        for signature, found in SIGNATURES.items():
            if content.startswith(signature):
                return {"media_type": found, "content": content}
        raise UnsupportedMediaType(media_type or "", "Only JPEG and PNG photos are accepted.")
