/// Runs the examples of docs/mobile-apps.md for tests/clients/mobile.test.mjs.
library;

import 'dart:async';

import 'package:skein_client/skein_client.dart';

import '../example/courier.dart';
import '../example/fleet_map.dart';
import 'src/lines.dart';

void main() => serve([], _Guide.new);

final class _Guide extends App implements Jobs {
  _Guide(super.command) : _url = Uri.parse(command['url'] as String);

  final Uri _url;
  late final Courier _courier;

  @override
  Future<String> fetchToken() async => await ask('token') as String;

  @override
  Future<void> loadAll() => ask('load');

  @override
  Future<void> save(Object? job) async => report('job', {'job': job});

  @override
  void showError(Object error) => report('error', {'text': '$error'});

  @override
  void perform(Fields command) {
    switch (command) {
      case {'do': 'work', 'id': final String id, 'store': final String store}:
        _courier = Courier(_url, id, openStore(store), this);
        _courier.receiveJobs();
      case {'do': 'deliver', 'job': final int job}:
        unawaited(
          _courier
              .delivered(job, onSaved: () => report('saved'))
              .then((_) => report('delivered')),
        );
      case {'do': 'move', 'lat': final num lat, 'lng': final num lng}:
        _courier.moved(lat.toDouble(), lng.toDouble());
      case {'do': 'watch'}:
        followFleet(
          SkeinClient(_url, getToken: fetchToken)..connect(),
          fetchPositions: () async => await ask('positions') as List<Object?>,
          clear: () => report('clear'),
          draw: (position) => report('draw', position! as Fields),
        );
    }
  }
}
