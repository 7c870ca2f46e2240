from django.conf import settings
from django.db import models

from .idempotency import Receipt  # noqa: F401 (Django looks for models in this module.)


class Inspection(models.Model):
    user = models.ForeignKey(settings.AUTH_USER_MODEL, models.CASCADE)
    site = models.CharField(max_length=100)


class Finding(models.Model):
    inspection = models.ForeignKey(Inspection, models.CASCADE, related_name="findings")
    text = models.CharField(max_length=500)


class Photo(models.Model):
    finding = models.ForeignKey(Finding, models.CASCADE, related_name="photos")
    media_type = models.CharField(max_length=20)
    # In the row, so that the bytes commit and roll back with it. A file would not.
    content = models.BinaryField()
