import 'dart:async';

import 'package:skein_client/skein_client.dart';

import 'scene.dart';

void _move(Scene scene) =>
    scene.socket.deliver('[null,null,"phoenix","skein:move",{}]');

/// Returns the milliseconds from the [end] of a connection to the next attempt,
/// for each of 40 clients.
Future<List<int>> _pausesAfter(
  Scene scene,
  FutureOr<void> Function() end,
) async {
  final pauses = <int>[];
  while (pauses.length < 40) {
    final client = await scene.open(scene.client());
    await end();
    var pause = 0;
    for (; client.state == ClientState.waiting; pause += 250) {
      await scene.elapse(0.25);
    }
    pauses.add(pause);
    await client.close();
  }
  return pauses;
}

void _expectSpreadOverASecond(List<int> pauses) {
  expect(pauses.where((pause) => pause == 0 || pause > 1000), <int>[]);
  expect(pauses.any((pause) => pause > 500), true);
}

final Tests moveTests = {
  'an announced move has no pause, and its failed attempt keeps the token':
      (scene) async {
        var requests = 0;
        await scene.open(scene.client(getToken: () => '${++requests}'));
        _move(scene);
        await scene.settle();
        expect(scene.sockets.map((socket) => socket.isClosed), [true, false]);
        scene.socket.end(const ConnectionException('', closeCode: 1006));
        await scene.elapse(1);
        expect(scene.sockets.map((socket) => socket.token), ['1', '1', '1']);
        expect(scene.errors, <Object>[]);
      },
  'a close without the announcement keeps its pause': (scene) async {
    const cause = ConnectionException('drain', closeCode: 1012);
    final pauses = await _pausesAfter(scene, () => scene.socket.end(cause));
    _expectSpreadOverASecond(pauses);
  },
  'the pause continues if the immediate attempt fails': (scene) async {
    final pauses = await _pausesAfter(scene, () {
      _move(scene);
      scene.socket.end(const ConnectionException('refused'));
    });
    _expectSpreadOverASecond(pauses);
  },
  'a repeated move keeps its pause, and a later one does not': (scene) async {
    Future<List<int>> secondMove(int seconds) => _pausesAfter(scene, () async {
      _move(scene);
      scene.socket.open();
      await scene.elapse(seconds);
      _move(scene);
    });
    _expectSpreadOverASecond(await secondMove(4));
    expect((await secondMove(6)).toSet(), [0]);
  },
};
