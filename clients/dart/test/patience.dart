import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

final Tests patienceTests = {
  for (final (name, getToken) in [
    ('handshakes', null),
    ('tokens', () => Completer<String>().future),
  ])
    '$name get up to 80 s, and 10 s on a new network': (scene) async {
      final client = scene.client(getToken: getToken)..connect();
      for (final limit in [10, 20, 40, 80, 80]) {
        await _expectTimeout(scene, limit);
        client.networkAvailable(); // This only skips the pause.
      }
      await scene.settle();
      client.networkAvailable();
      await _expectTimeout(scene, 10);
    },
  'silence gets more time, until a connection has caught up': (scene) async {
    final client = await scene.open(scene.client())
      ..join('room');
    await scene.accept();
    for (final (limit, heartbeats) in [(60, 2), (90, 4), (150, 6)]) {
      await _expectTimeout(scene, limit);
      expect(scene.socket.payloads('heartbeat').length, heartbeats);
      await scene.elapse(1);
      scene.socket.open();
      await scene.accept();
    }
    scene.socket.reply('heartbeat', <String, Object?>{});
    await _expectTimeout(scene, 60);
    expect(client.state, ClientState.waiting);
  },
};

Future<void> _expectTimeout(Scene scene, int seconds) async {
  scene.errors.clear();
  await scene.elapse(seconds - 1);
  expect(scene.errors, <Object>[]);
  await scene.elapse(1);
  expect(scene.errors.length, 1);
}
