"""The API. Each user reaches only their own records."""

from django.http import HttpResponse
from django.shortcuts import get_object_or_404
from django.urls import reverse
from rest_framework import serializers
from rest_framework.exceptions import ParseError
from rest_framework.request import Request
from rest_framework.response import Response
from rest_framework.views import APIView

from .idempotency import Idempotent
from .models import Finding, Inspection, Photo
from .photos import PhotoParser


class FindingSerializer(serializers.ModelSerializer[Finding]):
    class Meta:
        model = Finding
        fields = ["id", "text", "photos"]
        read_only_fields = ["photos"]


class InspectionSerializer(serializers.ModelSerializer[Inspection]):
    findings = FindingSerializer(many=True, read_only=True)

    class Meta:
        model = Inspection
        fields = ["id", "site", "findings"]


class Inspections(Idempotent):
    def get(self, request: Request) -> Response:
        inspections = Inspection.objects.filter(user=request.user.pk).order_by("id")
        return Response(InspectionSerializer(inspections, many=True).data)

    def post(self, request: Request) -> Response:
        serializer = InspectionSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        serializer.save(user=request.user)
        return Response(serializer.data, 201)


class Findings(Idempotent):
    def post(self, request: Request, parent: int) -> Response:
        inspection = get_object_or_404(Inspection, pk=parent, user=request.user)
        serializer = FindingSerializer(data=request.data)
        serializer.is_valid(raise_exception=True)
        serializer.save(inspection=inspection)
        return Response(serializer.data, 201)


class Photos(Idempotent):
    parser_classes = [PhotoParser]

    def post(self, request: Request, parent: int) -> Response:
        finding = get_object_or_404(Finding, pk=parent, inspection__user=request.user)
        if not request.data:
            raise ParseError("The photo is empty.")
        photo = Photo.objects.create(finding=finding, **dict(request.data))
        return Response({"id": photo.pk}, 201, headers={"Location": reverse("photo", args=[photo.pk])})


class PhotoContent(APIView):
    def get(self, request: Request, pk: int) -> HttpResponse:
        photo = get_object_or_404(Photo, pk=pk, finding__inspection__user=request.user)
        return HttpResponse(photo.content, content_type=photo.media_type)
